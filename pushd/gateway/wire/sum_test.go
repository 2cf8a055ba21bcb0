package wire

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

func TestSumTakesThePlaceOfTheEpoch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		epoch, sum := push.NewEpoch(), rapid.Uint64Range(1, SumMask).Draw(t, "sum")
		f := Frame{Epoch: epoch, Sum: sum, Pos: rapid.Uint32().Draw(t, "n"), Stored: rapid.Uint64Max(1).Draw(t, "stored"), Owner: 7}
		text := string(f.AppendPos(nil))
		p, ok := ParsePos(text)
		if !ok || SumOf(p.Epoch) != sum || !IsFrom(p.Epoch, epoch) || p.N != f.Pos || p.Stored != f.Stored {
			t.Fatalf("%q is read as %+v", text, p)
		}
		if len(text) != f.PosLen() || len(text) != len(f.Position().Append(nil)) {
			t.Fatalf("%q has another length than without its sum", text)
		}
		if SumOf(epoch) != 0 || !IsFrom(epoch, epoch) || IsFrom(p.Epoch, epoch[:push.EpochLen-1]+"0") {
			t.Fatalf("the epoch %q is mistaken", epoch)
		}
	})
}
