package queues

import (
	"encoding/json"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/queenmq/queen/services/internal/wire"
)

// The limits of an object of weights. queen.queue_option_problem_v1 has them too.
const (
	maxWeights     = 1000
	maxWeight      = 1000
	maxWeightChars = 255
	// maxWeightsBytes has room for names whose characters are all escaped.
	maxWeightsBytes = 4 << 20
)

// readWeights returns an object of weights as JSON. A weight may be sent as a string.
func readWeights(f *wire.Fields, name string) []byte {
	var sent map[string]json.Number
	valid := f.Within(name, maxWeightsBytes, 2*maxWeights+len("{}")) && json.Unmarshal(f.Raw(name), &sent) == nil
	weights := make(map[string]int, len(sent))
	for share, text := range sent {
		n, err := text.Float64()
		valid = valid && err == nil && n >= 1 && n <= maxWeight && n == math.Trunc(n) &&
			utf8.RuneCountInString(share) <= maxWeightChars && !strings.Contains(share, "\x00")
		weights[share] = int(n)
	}
	if !valid {
		f.Invalid(name, `an object such as {"vip":10}, with at most 1000 names of up to 255 characters and whole numbers from 1 to 1000`)
	}
	encoded, _ := json.Marshal(weights) // strings and integers always encode
	return encoded
}
