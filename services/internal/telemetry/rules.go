package telemetry

import (
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"
)

// rule returns the part of a value to pass to the SDK, and a reason if any of it was dropped. The
// reason never includes a value that may hold a secret.
type rule func(value string) (kept, reason string)

// ruleOf returns the rule for a variable, or nil if every value is valid.
func ruleOf(variable string) rule {
	if option, ok := strings.CutPrefix(variable, "OTEL_EXPORTER_OTLP_"); ok {
		return otlpRule(strings.TrimPrefix(strings.TrimPrefix(option, "TRACES_"), "METRICS_"))
	}
	switch strings.TrimPrefix(variable, "OTEL_") {
	case "SDK_DISABLED":
		return oneOf("true", "false")
	case "RESOURCE_ATTRIBUTES":
		return attributes
	case "PROPAGATORS":
		return anyOf("tracecontext", "baggage", "b3", "b3multi", "jaeger", "xray", "ottrace", "none")
	case "TRACES_EXPORTER":
		return firstOf("otlp", "console", "none")
	case "METRICS_EXPORTER":
		return firstOf("otlp", "console", "prometheus", "none")
	case "METRICS_PRODUCERS":
		return anyOf("prometheus", "none")
	case "METRICS_EXEMPLAR_FILTER":
		return oneOf("always_on", "always_off", "trace_based")
	case "TRACES_SAMPLER":
		return oneOf("always_on", "always_off", "traceidratio", "parentbased_always_on", "parentbased_always_off", "parentbased_traceidratio")
	case "TRACES_SAMPLER_ARG":
		return ratio
	case "EXPORTER_PROMETHEUS_PORT":
		return whole(0, math.MaxUint16)
	case "BSP_SCHEDULE_DELAY", "BSP_EXPORT_TIMEOUT":
		return whole(0, math.MaxInt32)
	case "BSP_MAX_QUEUE_SIZE", "BSP_MAX_EXPORT_BATCH_SIZE", "METRIC_EXPORT_INTERVAL", "METRIC_EXPORT_TIMEOUT":
		return whole(1, math.MaxInt32)
	}
	if strings.HasSuffix(variable, "_LIMIT") {
		return whole(-1, math.MaxInt32) // the library reads -1 as no limit
	}
	return nil
}

// otlpRule returns the rule of an option of the OTLP exporters.
func otlpRule(option string) rule {
	switch option {
	case "ENDPOINT":
		return endpoint
	case "HEADERS":
		return headers
	case "PROTOCOL":
		return oneOf("http/protobuf", "grpc")
	case "COMPRESSION":
		return oneOf("gzip", "none")
	case "INSECURE":
		return oneOf("true", "false")
	case "TIMEOUT":
		return whole(0, math.MaxInt32)
	case "TEMPORALITY_PREFERENCE":
		return oneOf("cumulative", "delta", "lowmemory")
	case "DEFAULT_HISTOGRAM_AGGREGATION":
		return oneOf("explicit_bucket_histogram", "base2_exponential_bucket_histogram")
	}
	return nil
}

func notAmong(value string, names []string) string {
	return fmt.Sprintf("%q is not one of %s", value, strings.Join(names, ", "))
}

// oneOf accepts one of the names.
func oneOf(names ...string) rule {
	return func(value string) (string, string) {
		if name := strings.ToLower(value); slices.Contains(names, name) {
			return name, ""
		}
		return "", notAmong(value, names)
	}
}

// anyOf keeps the known names of a comma-separated list, each once.
func anyOf(names ...string) rule {
	return func(value string) (string, string) {
		var kept, unknown []string
		for entry := range strings.SplitSeq(value, ",") {
			entry = strings.TrimSpace(entry)
			switch name := strings.ToLower(entry); {
			case name == "" || slices.Contains(kept, name):
			case slices.Contains(names, name):
				kept = append(kept, name)
			default:
				unknown = append(unknown, notAmong(entry, names))
			}
		}
		return strings.Join(kept, ","), strings.Join(unknown, "; ")
	}
}

// firstOf keeps the first known name of a list: the library runs one exporter per signal.
func firstOf(names ...string) rule {
	return func(value string) (string, string) {
		kept, reason := anyOf(names...)(value)
		first, rest, _ := strings.Cut(kept, ",")
		if rest != "" {
			reason = strings.TrimPrefix(fmt.Sprintf("%s; one exporter is allowed, so %q is not used", reason, rest), "; ")
		}
		return first, reason
	}
}

// whole accepts an integer within the inclusive bounds.
func whole(low, high int) rule {
	return func(value string) (string, string) {
		if n, err := strconv.Atoi(value); err == nil && n >= low && n <= high {
			return value, ""
		}
		return "", fmt.Sprintf("%q is not a whole number between %d and %d", value, low, high)
	}
}

func ratio(value string) (kept, reason string) {
	if r, err := strconv.ParseFloat(value, 64); err == nil && r >= 0 && r <= 1 {
		return value, ""
	}
	return "", fmt.Sprintf("%q is not a number between 0 and 1", value)
}

// endpoint accepts any URL that parses, because a gRPC target needs no http scheme.
func endpoint(value string) (kept, reason string) {
	if _, err := url.Parse(value); err != nil {
		return "", "the value is not a URL such as http://collector:4318"
	}
	return value, ""
}

// pair splits an entry of the form key=value and percent-decodes the value.
func pair(entry string) (key, value string, ok bool) {
	key, value, found := strings.Cut(entry, "=")
	key = strings.TrimSpace(key)
	value, err := url.PathUnescape(value)
	return key, strings.TrimSpace(value), found && key != "" && err == nil
}

// attributes discards the whole list if one entry is malformed, as OpenTelemetry requires.
func attributes(list string) (kept, reason string) {
	for i, entry := range strings.Split(list, ",") {
		if key, value, ok := pair(entry); !ok || !utf8.ValidString(key) || !utf8.ValidString(value) {
			return "", fmt.Sprintf("entry %d is not key=value with a percent-encoded UTF-8 value, so all attributes are discarded", i+1)
		}
	}
	return list, ""
}

// headers keeps the entries that are valid HTTP headers.
func headers(list string) (kept, reason string) {
	var valid, invalid []string
	for i, entry := range strings.Split(list, ",") {
		if name, value, ok := pair(entry); ok && httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(value) {
			valid = append(valid, entry)
		} else {
			invalid = append(invalid, fmt.Sprintf("entry %d is not name=value with a percent-encoded value", i+1))
		}
	}
	return strings.Join(valid, ","), strings.Join(invalid, "; ")
}
