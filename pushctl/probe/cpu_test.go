package probe

import (
	"testing"
)

func TestFindAnyTakesAnyProcess(t *testing.T) {
	target, err := FindAny(1)
	if err != nil {
		t.Skip(err)
	}
	defer target.Close()
	if target.Name == "" || target.Bin != nil {
		t.Errorf("%+v", target)
	}
}

func TestFunctions(t *testing.T) {
	ws := someStacks()
	ws = append(ws, Weighted{append(Stack{}, ws[0].Stack[2], ws[0].Stack[2]), "cpu", 2, 2})
	got := functions(ws)
	want := []Function{{"lock", 4, 4}, {"main", 2, 6}, {"take[...]", 0, 3}, {"bind", 0, 1}}
	if len(got) != len(want) {
		t.Fatalf("%+v", got)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("%d: %+v, want %+v", i, got[i], want[i])
		}
	}
}
