// Package envelope encrypts and decrypts payloads with AES-256-GCM. Key.Seal is the only code that
// encrypts, and Keyring.Open the only code that decrypts.
//
// An envelope is a JSON object of strings:
//
//	encrypted  the ciphertext without its tag, in base64
//	iv         16 bytes in base64, of which the first 12 are the nonce
//	authTag    16 bytes in base64
//	kid        the id of the key
//
// There is no additional authenticated data. A user's payload can have the same form, so the form
// never decides whether data is opened. The storage records that separately.
package envelope
