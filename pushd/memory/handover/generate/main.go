// Command generate writes the code that carries state across a live upgrade, as handover_gen.go in each package of
// pushd that declares such state. make gen runs it, and a test fails while a file is out of date.
//
// A directive above a struct says what the struct is. Except in a list, every field needs the tag handover.
//
//	//handover:record   a record of numbered fields, which gets the methods Append and Decode
//	//handover:list     numbers that are written in one field, in the order of their declaration
//	//handover:state    a part's state of one connection, which gets the methods saveFields and restoreFields
//	//handover:checked  further state of connections, whose fields cannot have numbers
//
// The tag of a field of connection state is one of these:
//
//	"75"         the field is carried over as field 75 of handover.Conn; it is a number, a bool or a string
//	"via Queue"  the part converts the field to and from that field of handover.Conn
//	"rebuilt"    the new process computes the field again, or starts with its zero value
//
// The tag of a record's field is "-" if the field is not written, or else its number. An array has a number for each
// element, as in "4+5". Zero numbers, false, nil and empty slices are not written. Options follow after commas:
//
//	omitempty  do not write an empty string, a zero time or a zero list either
//	if=Field   write the field only if the bool Field is set
//	ms, ns     the unit of a time.Time
//	repeated   write each number of a []uint64 as a field of its own
//	custom     the methods appendName and decodeName of the record handle the field, which may have several numbers
//
// The tag "inline" writes the fields of a slice of records without nesting. The first of them, a string, starts an
// element. Fields are written in the order of their declaration, or as a directive says: //handover:record 1-4,9,5-8.
package main

import (
	"fmt"
	"os"
	"path/filepath"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: generate FOLDER-OF-PUSHD")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(root string) error {
	packages, err := load(os.DirFS(root))
	if err != nil {
		return err
	}
	for _, p := range packages {
		code, err := p.generate()
		if err != nil {
			return err
		}
		name := filepath.Join(root, p.dir, generatedFile)
		if code == nil {
			err = os.RemoveAll(name)
		} else {
			err = os.WriteFile(name, code, 0o644)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
