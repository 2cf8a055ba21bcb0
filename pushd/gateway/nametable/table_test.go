package nametable

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unsafe"
)

func newTable(t *testing.T) *Table {
	table, err := New("test")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { table.Close() })
	return table
}

func TestRowsFollowTheirHolders(t *testing.T) {
	table, dice := newTable(t), rand.New(rand.NewPCG(1, 2))
	rows, holders := map[string]Row{}, map[string]int{}
	for range 50_000 {
		n := dice.IntN(2000)
		name := strings.Repeat("g", n%250) + fmt.Sprint(n)
		if n == 0 {
			name = ""
		}
		if got := table.Find([]byte(name)); got != rows[name] || got != 0 && table.Name(got) != name || table.Len() != len(rows) {
			t.Fatalf("%q has the row %d, want %d; the table has %d rows, want %d", name, got, rows[name], table.Len(), len(rows))
		}
		if holders[name] == 0 || holders[name] < 3 && dice.IntN(3) == 0 {
			rows[name] = table.Hold([]byte(name))
			holders[name]++
			continue
		}
		table.Release(rows[name])
		holders[name]--
		if holders[name] == 0 {
			delete(rows, name)
		}
	}
	if table.High() > 2000 || table.Hold(make([]byte, 256)) != 0 {
		t.Errorf("2,000 names have used %d rows, or a name is too long for its row", table.High())
	}
}

func TestSizes(t *testing.T) {
	table, name := newTable(t), []byte("a group with a name of more than thirty-two bytes")
	table.Hold(name)
	if n := testing.AllocsPerRun(100, func() { table.Release(table.Hold(name)); table.Find(name) }); n != 0 || unsafe.Sizeof(record{}) != 8 {
		t.Errorf("%v allocations, and a record has %d bytes", n, unsafe.Sizeof(record{}))
	}
}
