package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// BytesMax is the size of the largest configuration, certificate, key or token file.
const BytesMax = 16 << 20

// ReadRaw is os.ReadFile for a file that a user names, which may be endless. It refuses more than BytesMax.
func ReadRaw(path string) ([]byte, error) { return ReadRawLimit(path, BytesMax) }

// ReadRawLimit is ReadRaw with another limit in bytes, which must be a multiple of 1 MiB.
func ReadRawLimit(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readLimit(f, path, limit)
}

// ReadArgument is ReadRawLimit for an argument of a command, where "-" is the standard input.
func ReadArgument(path string, stdin io.Reader, limit int) ([]byte, error) {
	if path == "-" {
		return readLimit(stdin, "standard input", limit)
	}
	return ReadRawLimit(path, limit)
}

// readLimit joins the chunks only at the end, so that a refusal needs no more memory than the limit.
func readLimit(r io.Reader, name string, limit int) ([]byte, error) {
	const chunkBytes = 1 << 20
	var chunks [][]byte
	for size := 0; size <= limit; size += chunkBytes {
		chunk, err := io.ReadAll(io.LimitReader(r, chunkBytes))
		if err != nil {
			return nil, err
		}
		chunks = append(chunks, chunk)
		if len(chunk) < chunkBytes && size+len(chunk) <= limit {
			return bytes.Join(chunks, nil), nil
		}
	}
	return nil, &os.PathError{Op: "read", Path: name, Err: fmt.Errorf("the content is larger than the limit of %d MiB", limit>>20)}
}
