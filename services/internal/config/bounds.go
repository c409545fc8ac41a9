package config

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// outOfBounds checks the tag between on the fields of a struct and of those that it embeds.
func outOfBounds(v reflect.Value) (problems []error) {
	for _, ft := range reflect.VisibleFields(v.Type()) {
		bounds, ok := ft.Tag.Lookup(tagBetween)
		if !ok {
			continue
		}
		low, high, _ := strings.Cut(bounds, ",")
		if err := checkBetween(ft.Tag.Get("envconfig"), v.FieldByIndex(ft.Index), low, high); err != nil {
			problems = append(problems, err)
		}
	}
	return problems
}

func checkBetween(name string, v reflect.Value, lowText, highText string) error {
	low, high := bound(name, v, lowText), bound(name, v, highText)
	switch {
	case v.Type() == reflect.TypeFor[time.Duration]():
		return MillisBetween(name, time.Duration(v.Int()), time.Duration(low), time.Duration(high))
	case v.CanInt():
		return Between(name, v.Int(), low, high)
	case v.Float() < float64(low) || v.Float() > float64(high):
		return &ValueError{Name: name, Value: strconv.FormatFloat(v.Float(), 'g', -1, 64), Allowed: fmt.Sprintf("a number between %d and %d", low, high)}
	}
	return nil
}

// clamp applies the tags floor and ceiling. Before validation it applies only the floors that equal the lower
// bound of between, because their values would otherwise be rejected instead of raised.
func clamp(spec any, validated bool) {
	floors := new(Floors)
	for ft, fv := range reflect.ValueOf(spec).Elem().Fields() {
		if ft.IsExported() && ft.Type == reflect.TypeFor[Floors]() {
			floors = fv.Addr().Interface().(*Floors)
		}
	}
	for _, f := range fieldsOf(spec) {
		low, _, _ := strings.Cut(f.tag.Get(tagBetween), ",")
		if text, ok := f.tag.Lookup(tagFloor); ok && (validated || text == low) {
			value := f.value.Int()
			raise(floors, f.name, &value, bound(f.name, f.value, text), unitOf(f.value))
			f.value.SetInt(value)
		}
		if text, ok := f.tag.Lookup(tagCeiling); ok && validated {
			f.value.SetInt(min(f.value.Int(), bound(f.name, f.value, text)))
		}
	}
}

// bound converts a bound in a tag to the unit of its field. It may have underscores, as a Go literal.
func bound(name string, v reflect.Value, text string) int64 {
	n, err := strconv.ParseInt(text, 0, 64)
	if err != nil { // a mistake in the program, which any start shows
		panic(fmt.Sprintf("config: the bound %q of %s is not a whole number", text, name))
	}
	return n * unitOf(v)
}

func unitOf(v reflect.Value) int64 {
	if v.Type() == reflect.TypeFor[time.Duration]() {
		return int64(time.Millisecond)
	}
	return 1
}
