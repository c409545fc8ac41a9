package queues

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// OptionWarning tells the client that an option in its request has no effect.
type OptionWarning struct {
	Option  string `json:"option"`
	Message string `json:"message"`
}

// endingEncryption says how a queue stops encrypting.
const endingEncryption = "only DELETE /api/v1/resources/queues/{queue}/encryption or `queenctl queue end-encryption` ends it in a queue, " +
	"and only false in the defaults"

// Ineffective lists the options of the request that have no effect, given the result of the
// configure procedure. It lists no default value that is stored, because clients send those on their own.
func (r ConfigureRequest) Ineffective(result []byte) (warnings []OptionWarning) {
	var sent map[string]any
	var stored struct{ Options map[string]any }
	if json.Unmarshal(r.Options, &sent) != nil || json.Unmarshal(result, &stored) != nil { // neither comes from the client
		return warnings
	}
	on := func(name string) bool { return stored.Options[name] == true }
	number := func(name string) float64 { n, _ := stored.Options[name].(float64); return n }
	warnIf := func(name string, noEffect bool, why string) {
		if sent[name] != nil && noEffect {
			warnings = append(warnings, OptionWarning{name, "is stored but has no effect: " + why})
		}
	}
	unused := func(name string, defaultValue float64, why string) {
		warnIf(name, number(name) != 0 && number(name) != defaultValue, why)
	}
	if unmetTTL(r.Options) != 0 {
		warnings = append(warnings, OptionWarning{"ttl", "is ignored, because clients send 3600 unasked; to expire messages use maxWaitTimeSeconds"})
	}
	for _, name := range []string{"retryDelay", "maxSize"} {
		if value, _ := sent[name].(float64); value > 0 && sent[name+"Active"] == false {
			warnings = append(warnings, OptionWarning{name, "is set to 0, because " + name + "Active is false; omit that flag"})
		}
	}
	weights, _ := stored.Options["fairnessWeights"].(map[string]any)
	separator, _ := stored.Options["fairnessSeparator"].(string)
	warnIf("fairnessWeights", len(weights) > 0 && separator == "", "fairnessSeparator is empty")
	for _, share := range slices.Sorted(maps.Keys(weights)) {
		if separator != "" && strings.Contains(share, separator) {
			warnIf("fairnessWeights", true, strconv.Quote(share)+" has the fairnessSeparator, and a share is the text before that")
			break
		}
	}

	delay, backoff, ceiling := number("retryDelay"), number("retryBackoff"), number("retryMaxDelay")
	noDelay := func(why string) {
		unused("retryDelay", 2000, why)
		warnIf("retryBackoff", backoff != 1 && backoff != 2, why)
		warnIf("retryMaxDelay", ceiling != 300000, why)
	}
	switch {
	case number("retryLimit") == 0:
		noDelay("retryLimit is 0, so no message is retried")
	case delay == 0:
		noDelay("retryDelay is 0")
	case delay >= ceiling:
		warnIf("retryDelay", delay > ceiling, "every delay is cut to retryMaxDelay, which is lower; raise retryMaxDelay")
		warnIf("retryBackoff", backoff != 1 && backoff != 2, "the first delay already reaches retryMaxDelay")
	case backoff == 1:
		unused("retryMaxDelay", 300000, "retryBackoff is 1, so the delay does not grow")
	}

	if value, named := sent["encryptionEnabled"]; named && value != true && on("encryptionEnabled") {
		warnings = append(warnings, OptionWarning{"encryptionEnabled", "stays on; " + endingEncryption})
	}

	retention, byAge, byCompletion := on("retentionEnabled"), number("retentionSeconds") > 0, number("completedRetentionSeconds") > 0
	warnIf("retentionSeconds", byAge && !retention, "retentionEnabled is false")
	warnIf("completedRetentionSeconds", byCompletion && !retention, "retentionEnabled is false")
	warnIf("retentionEnabled", retention && !byAge && !byCompletion, "retentionSeconds and completedRetentionSeconds are both 0")

	if stored.Options["onExhausted"] == "halt" {
		const halts = "onExhausted is halt, so no message is dropped"
		warnIf("deadLetterQueue", !on("deadLetterQueue"), halts)
		warnIf("dlqAfterMaxRetries", !on("dlqAfterMaxRetries"), halts)
		return warnings
	}
	const bothFlags = "messages are dead-lettered unless deadLetterQueue and dlqAfterMaxRetries are both false"
	warnIf("deadLetterQueue", !on("deadLetterQueue") && on("dlqAfterMaxRetries"), bothFlags)
	warnIf("dlqAfterMaxRetries", on("deadLetterQueue") && !on("dlqAfterMaxRetries"), bothFlags)
	return warnings
}
