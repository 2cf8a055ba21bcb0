// Package jsontext checks texts before they are encoded as JSON.
package jsontext

import (
	"fmt"
	"unicode/utf8"
)

// CheckNames refuses a name that is not UTF-8. encoding/json would silently put U+FFFD in place of its invalid bytes,
// which gives another name, and the same one for different users.
func CheckNames(lists ...[]string) error {
	for _, names := range lists {
		for _, name := range names {
			if !utf8.ValidString(name) {
				return fmt.Errorf("%.80q is not UTF-8: convert it to UTF-8, or encode a binary name as text", name)
			}
		}
	}
	return nil
}
