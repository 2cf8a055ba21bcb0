package textlist

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheckName(t *testing.T) {
	f := func(name, refusal string, possible bool) {
		t.Helper()
		if err := CheckName(name, false); (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
			t.Errorf("%q: got %v, want %q", name, err, refusal)
		}
		if err := CheckName(name, true); (err == nil) != possible {
			t.Errorf("%q, exactly: got %v", name, err)
		}
	}
	for _, name := range []string{"u-1", "josé", "shop:Zoë 7", "o'brien@example.com", "#general", "1E5", "YQ==", "می\u200cخواهم"} {
		f(name, "", true)
	}
	f("", "empty", false)
	f("jos\xe9", "not UTF-8", false)
	f("\ufeffu-1", `"\ufeffu-1" has a byte order mark`, true)
	f("u-1\r", "invisible", true)
	f("u\u200b-1", "invisible", true)
	f("u-1\u200d", "invisible", true)
	f("u-1\u00a0", "invisible", true)
	f("u-1 ", "blank", true)
	f("jos\ufffd", "another encoding", true)
	f("jose\u0301", "accent", true)
	f("```csv", "quotes", true)
	f("????", "another encoding", true)
	f("1,23457E+11", "rounded", true)
	f("u-1,u-2", "several names", true)
	f("u-1;", "several names", true)
	f(`"u-1"`, "quotes", true)
	f("'007", "quotes", true)
}

func TestNames(t *testing.T) {
	exact := false
	f := func(text, column, want string) {
		t.Helper()
		names, err := Names(text, column, exact)
		cause, fails := strings.CutPrefix(want, "!")
		if fails && !strings.Contains(fmt.Sprint(err), cause) || !fails && (err != nil || strings.Join(names, "|") != want) {
			t.Errorf("%q, column %q: got %q and %v, want %q", text, column, names, err, want)
		}
	}
	f("a\n\n  b \na", "", "a|b")
	f("\"a\"\n\"b\"\n", "", "a|b")
	f("a;;\n;;\nb;;\n", "", "a|b")
	f(`["a", "b c"]`, "", "a|b c")
	f("user_id\na\nb\n", "user_id", "a|b")
	f("Name,User ID\n\"Archer, Ann\",a\nJos\xe9,b c\n", "user id", "a|b c")
	f("sep=;\nTo erase, January;\n;\nname;id\nArcher, Ann;a\n", "id", "a")
	f("id\tnote\na\tx,y\n", "id", "a")
	f("", "", "!no names")
	f("id\n", "id", "!no names")
	f("a\nb\n", "id", `!no column has the heading "id"`)
	f("user_id\na\n", "", "!line 1: \"user_id\" looks like a heading")
	f("a\nb,c\n", "", "!line 2: there are several columns")
	f("a\nb c\n", "", "!line 2: \"b c\" has a blank")
	f("a\n\njos\xe9\n", "", "!line 3: \"jos\\xe9\" is not UTF-8")
	f("name,id\nAnn,a\nBob,\n", "id", "!line 3: a name is empty")
	f("name,id\nArcher, Ann,a\n", "id", "!line 2: there are more cells")
	f("id,id\na,b\n", "id", "!several columns have the heading")
	f("id\n\"a\nb\n", "id", "!quote")
	f(`["a ", "b"]`, "", "!blank")
	exact = true
	f("id\nb c \n\"cn=a,dc=b\"\n", "", "id|b c |cn=a,dc=b")
}

func FuzzNames(f *testing.F) {
	f.Add("sep=;\nname;id\n\"a;b\";c\n", "id")
	f.Fuzz(func(t *testing.T, text, column string) {
		names, _ := Names(text, column, false)
		for _, name := range names {
			if err := CheckName(name, false); err != nil {
				t.Error(err)
			}
		}
	})
}
