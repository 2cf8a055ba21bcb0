package settings

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/dialaddr"
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/security/origin"
	"github.com/pushfleet/pushfleet/internal/text/hostname"
	"github.com/pushfleet/pushfleet/internal/text/netlist"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

// Value moves texts into a C and out.
type Value[C any] struct {
	set     func(c *C, texts []string) error
	get     func(c *C) string
	entries func(c *C) []string // nil unless the value is a list
	literal func(string) bool   // reports whether a string in a file is one entry; nil if it never is
	toggle  bool                // as a flag it needs no argument
	whole   bool                // a number
	words   []string            // of a Choice
}

// Text returns the value as it is printed.
func (v Value[C]) Text(c *C) string { return v.get(c) }

// Typed returns the value as a list of texts, a bool or a text, for encoding it as TOML.
func (v Value[C]) Typed(c *C) any {
	text := v.get(c)
	switch {
	case v.toggle:
		return text == "true"
	case v.isList():
		return v.entries(c)
	}
	return text
}

func (v Value[C]) isList() bool { return v.entries != nil }

// single is a value of one text.
func single[C any](set func(c *C, s string) error, get func(*C) string) Value[C] {
	return Value[C]{get: get, set: func(c *C, texts []string) error {
		if len(texts) != 1 {
			return fmt.Errorf("expected one value, not %d", len(texts))
		}
		return set(c, texts[0])
	}}
}

// Text is taken as it is.
func Text[C any](field func(*C) *string) Value[C] {
	return single(func(c *C, s string) error { *field(c) = s; return nil }, func(c *C) string { return *field(c) })
}

// Choice is one of some words.
func Choice[C any, S ~string](field func(*C) *S, words ...S) Value[C] {
	texts := make([]string, len(words))
	for i, w := range words {
		texts[i] = string(w)
	}
	v := single(func(c *C, s string) error {
		if at := slices.IndexFunc(texts, func(t string) bool { return strings.EqualFold(t, s) }); at >= 0 {
			*field(c) = words[at]
			return nil
		}
		msg := fmt.Sprintf("%q is not one of %s", s, strings.Join(texts, ", "))
		if near := knob.Closest(s, texts); near != "" {
			msg += "; did you mean " + near + "?"
		}
		return errors.New(msg)
	}, func(c *C) string { return string(*field(c)) })
	v.words = texts
	return v
}

// Int is a whole number; Check holds it to its range.
func Int[C any](field func(*C) *int) Value[C] {
	v := single(func(c *C, s string) error {
		n, err := quantity.Whole(s, quantity.Count)
		if err != nil {
			return fmt.Errorf("%q %w", s, err)
		}
		*field(c) = int(n)
		return nil
	}, func(c *C) string { return strconv.Itoa(*field(c)) })
	v.whole = true
	return v
}

// Toggle is true or false; as a flag alone it is true.
func Toggle[C any](field func(*C) *bool) Value[C] {
	v := single(func(c *C, s string) error {
		b, err := strconv.ParseBool(s)
		if err != nil {
			return fmt.Errorf("%q is neither true nor false", s)
		}
		*field(c) = b
		return nil
	}, func(c *C) string { return strconv.FormatBool(*field(c)) })
	v.toggle = true
	return v
}

// Duration is a time with its unit, such as 10s.
func Duration[C any](field func(*C) *time.Duration) Value[C] {
	return single(func(c *C, s string) error {
		d, err := quantity.Duration(s)
		if err != nil {
			return fmt.Errorf("%q %w", s, err)
		}
		*field(c) = d
		return nil
	}, func(c *C) string { return field(c).String() })
}

// Addr is an address to listen on, see ParseAddr; empty is none, of which Check is
// to say whether that is possible.
func Addr[C any](field func(*C) *string) Value[C] {
	return single(func(c *C, s string) error {
		if s == "" {
			*field(c) = ""
			return nil
		}
		a, err := ParseAddr(s)
		if err == nil {
			*field(c) = a.String()
		}
		return err
	}, func(c *C) string { return *field(c) })
}

// List is any number of texts.
func List[C any](field func(*C) *[]string) Value[C] {
	return many(field, func(s string) (string, error) { return s, nil }, func(s string) string { return s })
}

// Literals is a List of texts that may contain commas, such as paths and URLs. A string in a file is one entry.
func Literals[C any](field func(*C) *[]string) Value[C] {
	v := List(field)
	v.literal = func(string) bool { return true }
	return v
}

// Names is a List that may hold distinguished names, such as CN=push,O=Shop. A string in a file is one entry if its
// first part has an equals sign.
func Names[C any](field func(*C) *[]string) Value[C] {
	v := List(field)
	v.literal = func(text string) bool {
		first, _, _ := strings.Cut(text, ",")
		_, isArray := textlist.Array(text)
		return !isArray && strings.Contains(first, "=")
	}
	return v
}

// Host is a host name, HOST:PORT, or URLs that are separated by commas. An international name becomes punycode.
func Host[C any](field func(*C) *string) Value[C] {
	return single(func(c *C, s string) error {
		addresses := strings.Split(s, ",")
		for i := range addresses {
			addresses[i] = normalizeHost(addresses[i])
		}
		*field(c) = strings.Join(addresses, ",")
		return nil
	}, func(c *C) string { return *field(c) })
}

// Hosts is any number of values like Host.
func Hosts[C any](field func(*C) *[]string) Value[C] {
	return many(field, func(s string) (string, error) { return normalizeHost(s), nil }, func(s string) string { return s })
}

// normalizeHost removes the slash after HOST:PORT. In a URL, that slash is part of the path, and stays.
func normalizeHost(address string) string {
	if !strings.Contains(address, "://") {
		address = dialaddr.Normalize(address)
	}
	return hostname.ToASCII(address)
}

// Addrs is any number of addresses to listen on.
func Addrs[C any](field func(*C) *[]string) Value[C] {
	return many(field, func(s string) (string, error) {
		a, err := ParseAddr(s)
		return a.String(), err
	}, func(s string) string { return s })
}

// Prefixes is any number of networks; a bare address is one of its own.
func Prefixes[C any](field func(*C) *[]netip.Prefix) Value[C] {
	return many(field, parsePrefix, netip.Prefix.String)
}

// Origins is any number of origins of web pages, as browsers write them, or *.
func Origins[C any](field func(*C) *[]string) Value[C] {
	return many(field, origin.Parse, func(s string) string { return s })
}

// Patterns is any number of group names and prefixes, such as room:*.
func Patterns[C any](field func(*C) *[]string) Value[C] {
	return many(field, func(s string) (string, error) {
		if _, err := push.ParsePattern(s); err != nil {
			return "", fmt.Errorf("%q %w, such as room:*", s, err)
		}
		return s, nil
	}, func(s string) string { return s })
}

func parsePrefix(s string) (netip.Prefix, error) {
	p, err := netlist.ParseNetwork(s)
	if err != nil {
		return p, fmt.Errorf("%q is not a network: write 10.0.0.0/8 or one address", s)
	}
	return p.Masked(), nil
}

func many[C, T any](field func(*C) *[]T, read func(string) (T, error), show func(T) string) Value[C] {
	entries := func(c *C) []string {
		texts := []string{}
		for _, v := range *field(c) {
			texts = append(texts, show(v))
		}
		return texts
	}
	return Value[C]{entries: entries, set: func(c *C, texts []string) error {
		out := []T{}
		var errs []error
		for _, t := range texts {
			v, err := read(t)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			out = append(out, v)
		}
		*field(c) = out
		return errors.Join(errs...)
	}, get: func(c *C) string { return showList(entries(c)) }}
}

// showList prints a list in a form that a flag accepts.
func showList(entries []string) string {
	text := strings.Join(entries, ", ")
	if slices.Equal(textlist.Split(text), entries) {
		return text
	}
	array, _ := json.Marshal(entries) // strings always encode
	return string(array)
}

// split returns the entries of a list, or the text of a single value.
func (v *Value[C]) split(s string) []string {
	if !v.isList() {
		return []string{s}
	}
	return textlist.Split(s)
}

// checkList refuses a list that would be misread. A single value is never searched for a comment.
func (v *Value[C]) checkList(text string) error {
	if !v.isList() {
		return nil
	}
	return textlist.Check(text)
}

// ParseAddr reads IP:PORT, localhost:PORT and :PORT for all interfaces. Names
// are refused: what they resolve to tomorrow could be a public address.
func ParseAddr(s string) (netip.AddrPort, error) {
	full := s
	if strings.HasPrefix(s, ":") {
		full = "[::]" + s
	} else if port, ok := strings.CutPrefix(s, "localhost:"); ok {
		full = "127.0.0.1:" + port
	}
	a, err := netip.ParseAddrPort(full)
	if err != nil {
		return a, fmt.Errorf("%q is not an address: write IP:PORT such as 127.0.0.1:7400, or :7400 for all interfaces", s)
	}
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()), nil
}

// Ports finds addresses that are used twice. Port 0 is any that is free.
type Ports struct {
	add   Adder
	taken map[netip.AddrPort]string
}

// NewPorts complains to add.
func NewPorts(add Adder) *Ports { return &Ports{add, map[netip.AddrPort]string{}} }

// Take reads an address for a key; ok is false if it cannot be read.
func (p *Ports) Take(key, text string) (a netip.AddrPort, ok bool) {
	a, err := ParseAddr(text)
	if err != nil {
		p.add(key, "%s", err)
		return a, false
	}
	if other := p.taken[a]; other != "" && a.Port() != 0 {
		p.add(key, "%s is already used by %s: give each its own port", text, other)
	}
	p.taken[a] = key
	return a, true
}

const socketPathMax = 107 // bytes, unix(7) without the final NUL

// CheckSocket complains of a path at which no unix socket can be.
func CheckSocket(add Adder, key, path string) {
	CheckPath(add, key, path)
	if len(path) > socketPathMax {
		add(key, "the path is %d bytes long, but the kernel allows only %d: use a shorter path", len(path), socketPathMax)
	}
}

// CheckPath complains of a path that depends on the working directory.
func CheckPath(add Adder, key, path string) {
	if !filepath.IsAbs(path) {
		add(key, "%q: specify an absolute path", path)
	}
}

var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// CheckName complains of what is no name of a node or a member.
func CheckName(add Adder, key, name string) {
	if !nameForm.MatchString(name) {
		add(key, "%q: use at most 63 letters, digits, dots, dashes and underscores", name)
	}
}

// RuntimeDir is where a program's sockets are: systemd's RUNTIME_DIRECTORY,
// else /run for root and XDG_RUNTIME_DIR for others.
func RuntimeDir(getenv func(string) string, uid int, program string) string {
	if d := firstDir(getenv("RUNTIME_DIRECTORY")); d != "" {
		return d
	}
	if uid == 0 {
		return filepath.Join("/run", program)
	}
	if d := getenv("XDG_RUNTIME_DIR"); d != "" {
		return filepath.Join(d, program)
	}
	return filepath.Join(os.TempDir(), program+"-"+strconv.Itoa(uid))
}

// StateDir is where a program keeps what outlives it: systemd's
// STATE_DIRECTORY, else /var/lib for root and XDG_STATE_HOME for others.
func StateDir(getenv func(string) string, uid int, program string) string {
	if d := firstDir(getenv("STATE_DIRECTORY")); d != "" {
		return d
	}
	if uid == 0 {
		return filepath.Join("/var/lib", program)
	}
	if d := getenv("XDG_STATE_HOME"); d != "" {
		return filepath.Join(d, program)
	}
	return filepath.Join(getenv("HOME"), ".local/state", program)
}

// firstDir returns the first of the directories that systemd separates by
// colons.
func firstDir(s string) string {
	d, _, _ := strings.Cut(s, ":")
	return d
}

// HostName is the first label of the machine's name, or otherwise the given
// one.
func HostName(otherwise string) string {
	name, err := os.Hostname()
	name, _, _ = strings.Cut(name, ".")
	if err != nil || !nameForm.MatchString(name) {
		return otherwise
	}
	return name
}
