// Package badjson explains the errors of encoding/json in the terms of JSON, for the callers of an API.
package badjson

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"
)

// Explain returns the text of a decoding error, without the names of Go types.
func Explain(err error) string {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return strings.TrimPrefix(err.Error(), "json: ")
	}
	isEmbedded := func(name string) bool { return strings.IndexFunc(name, unicode.IsUpper) == 0 }
	field := strings.Join(slices.DeleteFunc(strings.Split(wrong.Field, "."), isEmbedded), ".")
	subject := "the body"
	if field != "" {
		subject = fmt.Sprintf("the field %q", field)
	}
	found, literal, _ := strings.Cut(wrong.Value, " ")
	kinds := map[string]string{"array": "an array", "object": "an object", "bool": "a boolean"}
	return fmt.Sprintf("%s has %s where %s is expected", subject, cmp.Or(literal, kinds[found], "a "+found), expected(wrong.Type))
}

func expected(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return "a string in double quotes"
	case reflect.Bool:
		return "true or false"
	case reflect.Float32, reflect.Float64:
		return "a number"
	case reflect.Map, reflect.Struct:
		return "an object"
	case reflect.Slice, reflect.Array:
		if t.Elem().Kind() == reflect.Uint8 {
			return "a string of base64"
		}
		return "an array"
	}
	return "a whole number within its range"
}
