package storebackup

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var (
	sampleHeader  = Header{Created: time.Unix(1_700_000_000, 0).UTC(), Node: "gw-1", Records: 5}
	sampleRecords = []Record{
		{Kind: Job, Name: "book", Data: []byte(`{"jobs":[]}`)},
		{Kind: Follows, Name: "ann", Data: []byte(`{"groups":["news"]}`)},
		{Kind: Ack, Name: "\x00ann", Data: []byte(`{"seq":7}`)},
		{Kind: UserMessage, Seq: 7, ID: 1<<64 - 1, Time: 5, Until: 9, Name: "ann", Data: []byte("hello")},
		{Kind: GroupMessage, Seq: 1 << 52, ID: 3, Time: 6, Name: "news", Data: []byte("all")},
	}
)

func write(t testing.TB, records []Record) []byte {
	var file bytes.Buffer
	w, err := NewWriter(&file, sampleHeader)
	for _, r := range records {
		err = errors.Join(err, w.Write(&r))
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func read(file []byte) (h Header, c Counts, all []Record, err error) {
	h, c, err = Read(bytes.NewReader(file), func(_ *Header, r *Record) error {
		all = append(all, *r)
		all[len(all)-1].Data = bytes.Clone(r.Data)
		return nil
	})
	return h, c, all, err
}

func TestRoundTrip(t *testing.T) {
	h, c, all, err := read(write(t, sampleRecords))
	if diff := cmp.Diff(sampleRecords, all); err != nil || diff != "" || !reflect.DeepEqual(h, sampleHeader) || c != (Counts{2, 1, 1, 1}) {
		t.Errorf("%+v, %+v, %v\n%s", h, c, err, diff)
	}
}

func TestBadFilesAreRefused(t *testing.T) {
	f := func(file []byte, want ...error) {
		t.Helper()
		if _, _, _, err := read(file); !slices.ContainsFunc(want, func(e error) bool { return errors.Is(err, e) }) {
			t.Errorf("%q: %v, want one of %v", file, err, want)
		}
	}
	good := write(t, sampleRecords)
	f(nil, ErrForeign)
	f([]byte(`{"version":1,"revision":4}`+"\n"), ErrForeign)
	f([]byte(strings.Repeat("x", 2*bufferSize)), ErrForeign)
	f(bytes.Replace(good, []byte("backup 1"), []byte("backup 3"), 1), ErrNewer)
	f(append(bytes.Clone(good), 0), ErrDamaged)
	f(write(t, []Record{sampleRecords[4], sampleRecords[3]}), ErrDamaged)
	for i := range good {
		if i >= len(firstLine) {
			f(good[:i], ErrTruncated)
		}
		flipped := bytes.Clone(good)
		flipped[i] ^= 4
		f(flipped, ErrForeign, ErrNewer, ErrDamaged, ErrTruncated)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(write(f, sampleRecords))
	f.Fuzz(func(t *testing.T, file []byte) {
		if _, c, all, err := read(file); err == nil && c.Total() != uint64(len(all)) {
			t.Errorf("%+v for %d records", c, len(all))
		}
	})
}
