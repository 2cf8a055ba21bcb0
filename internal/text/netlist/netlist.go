// Package netlist reads lists of IP networks, and finds an address in a long list in logarithmic time.
package netlist

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"
)

// ParseNetwork reads a network, or an address for itself. Its error follows the text in a sentence.
func ParseNetwork(text string) (netip.Prefix, error) {
	p, err := parseAddressOrPrefix(text)
	if err != nil {
		return p, errors.New("is not an address or network such as 192.0.2.7, 192.0.2.0/24 or 2001:db8::/32")
	}
	if p.Addr().Is4In6() && p.Bits() >= 96 { // as logs of other servers print them
		p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p, nil
}

func parseAddressOrPrefix(text string) (netip.Prefix, error) {
	if strings.Contains(text, "/") && !strings.Contains(text, "%") { // the zone of an address can have a slash
		return netip.ParsePrefix(text)
	}
	a, err := netip.ParseAddr(text)
	if err != nil {
		return netip.Prefix{}, err
	}
	return a.Prefix(a.BitLen())
}

// CheckMapped refuses an IPv4-mapped network with an IPv4 prefix length: ::ffff:10.0.0.0/8 means ::/8. ParseNetwork
// accepts it, because stored lists must keep working. The error follows the text in a sentence.
func CheckMapped(text string) error {
	if !strings.Contains(text, "/") {
		return nil
	}
	p, err := netip.ParsePrefix(text)
	if err == nil && p.Addr().Is4In6() && p.Bits() < 96 {
		return errors.New("is an IPv4-mapped network with a prefix shorter than 96 bits: write it in IPv4 form, such as 10.0.0.0/8")
	}
	return nil
}

// CheckNetmasks refuses an IPv4 address that is followed by a netmask or a wildcard mask, as in "10.0.0.0 255.0.0.0",
// which would be read as two addresses. The error follows the name of the list or line in a sentence.
func CheckNetmasks(entries []string) error {
	for i := 1; i < len(entries); i++ {
		address, _ := netip.ParseAddr(entries[i-1])
		mask, _ := netip.ParseAddr(entries[i])
		if !address.Is4() || !mask.Is4() {
			continue
		}
		value := binary.BigEndian.Uint32(mask.AsSlice())
		if bits.LeadingZeros32(^value) == bits.OnesCount32(value) || value&(value+1) == 0 {
			return errors.New("has an address with a netmask: write the length of the prefix instead, as in 192.0.2.0/24")
		}
	}
	return nil
}

// List is a sorted list of networks that do not overlap.
type List []netip.Prefix

// Parse reads networks that are separated by blanks, commas or line ends. # and ; begin a comment. An
// error names the line and does not quote it, because the file may be another than intended.
// A UTF-8 byte-order mark at the start is ignored.
func Parse(text []byte) (List, error) {
	var all []netip.Prefix
	number := 0
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		number++
		if comment := strings.IndexAny(line, "#;"); comment >= 0 {
			line = line[:comment]
		}
		for word := range strings.FieldsFuncSeq(line, isSeparator) {
			p, err := ParseNetwork(word)
			if err != nil {
				return nil, fmt.Errorf("the entry on line %d %w", number, err)
			}
			all = append(all, p.Masked())
		}
	}
	slices.SortFunc(all, netip.Prefix.Compare)
	var l List
	for _, p := range all { // a network sorts before the networks inside it
		if len(l) == 0 || !l[len(l)-1].Contains(p.Addr()) {
			l = append(l, p)
		}
	}
	return l, nil
}

func isSeparator(c rune) bool { return c == ',' || c == ';' || unicode.IsSpace(c) }

// CheckNew refuses what Parse would misread in a new list: a semicolon between two networks, after which Parse ignores
// the second network, and whatever CheckMapped and CheckNetmasks refuse.
func CheckNew(text []byte) error {
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		entries, comment, _ := strings.Cut(line, ";")
		for entry := range strings.FieldsFuncSeq(entries, isSeparator) {
			if err := CheckMapped(entry); err != nil {
				return fmt.Errorf("the entry on line %d %w", i+1, err)
			}
		}
		if err := CheckNetmasks(strings.FieldsFunc(entries, isSeparator)); err != nil {
			return fmt.Errorf("line %d %w", i+1, err)
		}
		words := strings.FieldsFunc(comment, isSeparator)
		if strings.TrimSpace(entries) == "" || len(words) == 0 {
			continue
		}
		if _, err := ParseNetwork(words[0]); err == nil {
			return fmt.Errorf("line %d has an address after a semicolon, which begins a comment: separate addresses with commas, or begin the comment with #", i+1)
		}
	}
	return nil
}

// Contains reports whether an address is in one of the networks.
func (l List) Contains(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	i, found := slices.BinarySearchFunc(l, a, func(p netip.Prefix, a netip.Addr) int { return p.Addr().Compare(a) })
	return found || i > 0 && l[i-1].Contains(a)
}

// Current holds a List that may be replaced while other goroutines read it. The zero value is empty.
type Current struct{ list atomic.Pointer[List] }

// Set replaces the list.
func (c *Current) Set(l List) { c.list.Store(&l) }

// Get returns the list.
func (c *Current) Get() List {
	if l := c.list.Load(); l != nil {
		return *l
	}
	return nil
}
