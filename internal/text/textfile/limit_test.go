package textfile

import (
	"strings"
	"testing"
)

func TestEndlessFilesAreRefused(t *testing.T) {
	_, rawErr := ReadRaw("/dev/zero")
	_, textErr := Read("/dev/zero")
	for _, err := range []error{rawErr, textErr} {
		if err == nil || err.Error() != "read /dev/zero: the content is larger than the limit of 16 MiB" {
			t.Errorf("got %v, want an error with the file and the limit", err)
		}
	}
}

func TestLimitIsExact(t *testing.T) {
	const limit = 2 << 20
	for _, size := range []int{0, 1, limit / 2, limit - 1, limit, limit + 1} {
		data, err := ReadArgument("-", strings.NewReader(strings.Repeat("x", size)), limit)
		if (err != nil) != (size > limit) || err == nil && len(data) != size {
			t.Errorf("%d bytes: got %d bytes, %v", size, len(data), err)
		}
	}
}
