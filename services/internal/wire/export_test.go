package wire

// AppendString is appendString.
var AppendString = appendString
