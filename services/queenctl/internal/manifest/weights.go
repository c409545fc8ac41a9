package manifest

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// weights is an object of weights as JSON with sorted names. Unlike a map it can be compared with ==, as all other options are.
type weights string

func (w weights) MarshalJSON() ([]byte, error) { return []byte(w), nil }

func weightsOf(object map[string]any) weights {
	text, _ := json.Marshal(object) // it was read from JSON or YAML
	return weights(text)
}

// withComparableWeights replaces the objects among options that were decoded from JSON.
func withComparableWeights(options map[string]any) map[string]any {
	for name, value := range options {
		if object, ok := value.(map[string]any); ok {
			options[name] = weightsOf(object)
		}
	}
	return options
}

func readWeights(n *yaml.Node) (any, error) {
	if n.Kind != yaml.MappingNode || len(n.Content) > 2*1000 {
		return nil, errors.New("it must have at most 1000 shares with their weights, as in {vip: 10}")
	}
	object := map[string]any{}
	for pair := range slices.Chunk(n.Content, 2) {
		share := resolve(pair[0])
		weight, err := integerUpTo(1, 1000, 0)(resolve(pair[1]))
		if err = errors.Join(checkName(share, false), err); err != nil {
			return nil, fmt.Errorf("for the share %s %w", quote(share.Value), err)
		}
		if object[share.Value] != nil {
			return nil, fmt.Errorf("it has the share %s twice", quote(share.Value))
		}
		object[share.Value] = weight
	}
	return weightsOf(object), nil
}
