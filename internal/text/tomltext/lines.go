package tomltext

import (
	"strings"
)

// Lines returns the line on which each table and key of valid TOML first appears, by its parts joined with dots.
// It omits the keys inside inline tables.
func Lines(text []byte) map[string]int {
	found := map[string]int{}
	unquote := strings.NewReplacer(`"`, "", "'", "")
	var s scanner
	var table, key []byte
	for at, line := 0, 1; at < len(text); {
		c, token := text[at], text[at:at+tokenLength(text[at:])]
		switch inKey := !s.inValue && len(s.open) == 0; {
		case !inKey || strings.ContainsRune("#[ \t\r\n", rune(c)):
		case c == ']' || c == '=':
			name := string(key)
			if c == '=' {
				name = string(table) + name
			} else {
				table = []byte(name + ".")
			}
			for ; name != "" && found[name] == 0; name = name[:max(0, strings.LastIndexByte(name, '.'))] {
				found[name] = line
			}
			key = nil
		default:
			key = append(key, unquote.Replace(string(token))...)
		}
		s.take(c, len(token))
		line += strings.Count(string(token), "\n")
		at += len(token)
	}
	return found
}
