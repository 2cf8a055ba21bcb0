package main

import "strings"

// encoding is the code that writes and reads one type of field. In it, $x is the field, $n its number, $T its type,
// and $E the type of its elements. The variables are e (*handover.Enc), f (handover.Fields) and err.
type encoding struct {
	name        string
	write, read string
}

const eachElement = "for i := range $x {\n"

// encodingOf takes an unknown named type for an unsigned integer. The compiler refuses the code if it is no number.
func (s *structType) encodingOf(f field) (encoding, error) {
	if f.has("custom") {
		return encoding{"custom", "r.append" + capitalize(f.name) + "(e)", "r.decode" + capitalize(f.name) + "(&f)"}, nil
	}
	if nested := s.pkg.find(elementOf(f.typ)); nested != nil {
		return s.nestedEncoding(f, nested)
	}
	switch f.typ {
	case "bool":
		return encoding{"bool", "e.Bool($n, $x)", "$x = f.Uint != 0"}, nil
	case "int64", "time.Duration":
		return encoding{"int", "e.Int($n, int64($x))", "$x = $T(f.Int())"}, nil
	case "string":
		return encoding{"text", "e.Text($n, $x)", "$x = f.Text()"}, nil
	case "*string":
		return encoding{"text", "if $x != nil {\ne.Text($n, *$x)\n}", "$x = new(f.Text())"}, nil
	case "[]string":
		return encoding{"texts", eachElement + "e.Text($n, $x[i])\n}", "$x = append($x, f.Text())"}, nil
	case "[]byte":
		return encoding{"bytes", "e.Bytes($n, $x)", "$x = f.Raw"}, nil
	case "[][]byte":
		return encoding{"bytes", eachElement + "e.Bytes($n, $x[i])\n}", "$x = append($x, f.Raw)"}, nil
	case "[]float32":
		return encoding{"floats", "e.Floats($n, $x...)", "$x = f.Floats($x)"}, nil
	case "[]uint64":
		if f.has("repeated") {
			return encoding{"uint", eachElement + "e.Uint($n, $x[i])\n}", "$x = append($x, f.Uint)"}, nil
		}
		return encoding{"uints", "e.List($n, $x...)", "$x = f.List($x)"}, nil
	case "time.Time":
		return s.timeEncoding(f)
	}
	if strings.ContainsAny(f.typ, "[*") || strings.HasPrefix(f.typ, "float") {
		return encoding{}, s.errorf(f, "the type %s has no encoding", f.typ)
	}
	return encoding{"uint", "e.Uint($n, uint64($x))", "$x = $T(f.Uint)"}, nil
}

func elementOf(typ string) string { return strings.TrimLeft(typ, "[]*") }

func (s *structType) timeEncoding(f field) (encoding, error) {
	switch {
	case f.has("ms"):
		return encoding{"ms", "e.Int($n, $x.UnixMilli())", "$x = time.UnixMilli(f.Int())"}, nil
	case f.has("ns"):
		return encoding{"ns", "e.Int($n, $x.UnixNano())", "$x = time.Unix(0, f.Int())"}, nil
	}
	return encoding{}, s.errorf(f, "a time needs the option ms or ns")
}

func (s *structType) nestedEncoding(f field, nested *structType) (encoding, error) {
	const addElement = "$x = append($x, $E{})\n"
	shape := strings.TrimSuffix(f.typ, nested.name)
	switch shape + nested.kind {
	case "[]" + kindRecord:
		write := eachElement + "var nested handover.Enc\n$x[i].Append(&nested)\ne.Bytes($n, nested)\n}"
		return encoding{"records", write, addElement + "err = cmp.Or(err, $x[len($x)-1].Decode(f.Raw))"}, nil
	case kindList:
		return encoding{"uints", "$x.appendList(e, $n)", "$x.decodeList(&f)"}, nil
	case "*" + kindList:
		return encoding{"uints", "if $x != nil {\n$x.appendList(e, $n)\n}", "$x = new($E)\n$x.decodeList(&f)"}, nil
	case "[]" + kindList:
		return encoding{"uints", eachElement + "$x[i].appendList(e, $n)\n}", addElement + "$x[len($x)-1].decodeList(&f)"}, nil
	}
	return encoding{}, s.errorf(f, "the type %s has no encoding", f.typ)
}

// condition returns when a field is written, or nothing if it always is.
func (f field) condition() string {
	switch {
	case f.has("if"):
		return "r." + f.options["if"]
	case !f.has("omitempty"):
		return ""
	case f.typ == "string":
		return `$x != ""`
	case f.typ == "time.Time":
		return "!$x.IsZero()"
	}
	return "$x != ($T{})"
}
