package readcopy

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

func batchOf(subjects ...string) *batch {
	b := newBatch(100)
	for i, subject := range subjects {
		b.add(subject, &store.Message{Seq: uint64(101 + i), To: []byte("x"), Data: fmt.Append(nil, i)}, time.Unix(1, 0))
	}
	return b
}

func contentsOf(t testing.TB, file []byte) (*contents, error) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := openSegment(path)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { s.file.Close() })
	return &contents{first: 1, upto: s.upto, segments: []*segment{s}}, nil
}

func texts(c *contents, subject string) (all string, err error) {
	result, err := c.read(&request{Query: Query{Subject: subject, Count: 10, Bytes: 100}}, newBatch(c.upto))
	for _, m := range result.Messages {
		all += string(m.Data)
	}
	return all, err
}

func subjectsWithOneHash() (a, b string) {
	for i, seen := 0, map[uint32]string{}; a == ""; i++ {
		b = fmt.Sprint("push.u.", i*7919)
		a, seen[hashOf(b)] = seen[hashOf(b)], b
	}
	return a, b
}

func TestSubjectsWithOneHashStayApart(t *testing.T) {
	a, b := subjectsWithOneHash()
	c, err := contentsOf(t, batchOf(b, a, b, "push.u.x", a, b).encode())
	if err != nil {
		t.Fatal(err)
	}
	for subject, want := range map[string]string{a: "14", b: "025", "push.u.x": "3", "push.u.y": ""} {
		if got, err := texts(c, subject); got != want || err != nil {
			t.Errorf("%s: got %q and %v, want %q", subject, got, err, want)
		}
	}
}

func TestNoDamagedByteChangesAResult(t *testing.T) {
	file := batchOf("push.u.a", "push.g.b", "push.u.a").encode()
	for i := range file {
		file[i] ^= 0x41
		c, err := contentsOf(t, file)
		file[i] ^= 0x41
		if err != nil {
			continue
		}
		a, errA := texts(c, "push.u.a")
		b, errB := texts(c, "push.g.b")
		if errA == nil && a != "02" || errB == nil && b != "1" || errA == nil && errB == nil {
			t.Errorf("byte %d: got %q and %q", i, a, b)
		}
	}
}

func FuzzSegment(f *testing.F) {
	f.Add(batchOf("push.u.a", "push.g.b", "push.u.a").encode())
	f.Fuzz(func(t *testing.T, file []byte) {
		if c, err := contentsOf(t, file); err == nil {
			if got, _ := texts(c, "push.u.a"); len(got) > len(file) {
				t.Errorf("got %q", got)
			}
		}
		if r, ok := decodeRequest(file); ok {
			if again, _ := decodeRequest(r.encode()); !reflect.DeepEqual(again, r) {
				t.Errorf("got %+v, want %+v", again, r)
			}
		}
		decodeResult("push.u.a", file)
	})
}

func TestSearchMatchesABinarySearch(t *testing.T) {
	for seed := range uint64(200) {
		random, s := rand.New(rand.NewPCG(seed, 0)), &segment{}
		spread := uint64(1) << random.IntN(33) // small values crowd the hashes together
		hash := func() uint32 { return uint32(random.Uint64N(spread)) ^ -uint32(seed%2) }
		var index []uint64
		for offset := range random.Uint64N(500) {
			index = append(index, uint64(hash())<<32|offset)
		}
		slices.Sort(index)
		s.setIndex(index)
		for _, h := range []uint32{0, math.MaxUint32, hash(), hash(), hash(), random.Uint32()} {
			if want, _ := slices.BinarySearch(s.index, uint64(h)<<32); s.search(h) != want {
				t.Fatalf("seed %d, hash %x: got %d, want %d", seed, h, s.search(h), want)
			}
		}
	}
}
