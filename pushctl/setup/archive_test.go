package setup

import (
	"bytes"
	"errors"
	"testing"
	"testing/iotest"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
)

// FuzzArchive starts after the decryption, which would reject every mutation.
func FuzzArchive(f *testing.F) {
	whole := bytes.NewBufferString(`{"format":1,"has_store":true,"files":{"pushd.toml":"eA=="}}`)
	w, err := storebackup.NewWriter(whole, storebackup.Header{})
	if err != nil {
		f.Fatal(err)
	}
	if err := errors.Join(w.Write(&storebackup.Record{Kind: storebackup.UserMessage, Seq: 1, Name: "ann", Data: []byte("1")}), w.Close()); err != nil {
		f.Fatal(err)
	}
	if _, err := readDecrypted(bytes.NewReader(whole.Bytes()), (*manifest).verify); err != nil {
		f.Fatal(err)
	}
	for _, seed := range []string{whole.String(), `{"format":1}`, `{"format":2}`, `{"format":3,"revocations":"x"}`, `{"format":4}`, `{"format":1,"has_store":true}`, "null"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := readDecrypted(bytes.NewReader(data), (*manifest).verify)
		_, bytewise := readDecrypted(iotest.OneByteReader(bytes.NewReader(data)), (*manifest).verify)
		if (err == nil) != (bytewise == nil) {
			t.Fatalf("the result depends on the size of reads: %v, %v", err, bytewise)
		}
		if err != nil {
			return
		}
		if m.Format < 1 || m.Format > formatWithLastValues || m.Format == formatWithoutCA && !m.WithoutCA {
			t.Errorf("accepted format %d", m.Format)
		}
		_, err = readDecrypted(bytes.NewReader(data[:len(data)-1]), (*manifest).verify)
		if m.HasStore && err == nil {
			t.Error("accepted a truncated backup")
		}
	})
}
