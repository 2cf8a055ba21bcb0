package report

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// WriteJSON writes the report.
func (r *Report) WriteJSON(w io.Writer) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	if err := enc.Encode(r); err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	return nil
}

// reportMax bounds what Read takes, in bytes: plots of a dozen metrics are
// some 300 KB.
const reportMax = 64 << 20

// Read reads a report from a file.
func Read(path string) (*Report, error) {
	data, err := textfile.ReadRawLimit(path, reportMax)
	if err != nil {
		return nil, fmt.Errorf("read report: %w", err)
	}
	data, err = textfile.ToUTF8(data)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	r, err := Decode(bytes.NewReader(data))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

// Decode reads a report. An error says what to read instead.
func Decode(in io.Reader) (*Report, error) {
	r := new(Report)
	if err := json.NewDecoder(in).Decode(r); err != nil {
		return nil, fmt.Errorf("not an experiment report: %w; pushctl tee run writes the JSON report next to the HTML report", err)
	}
	switch {
	case r.Form < 1:
		return nil, fmt.Errorf("not an experiment report: the field \"form\" is missing; pushctl tee run writes the JSON report next to the HTML report")
	case r.Form > Form:
		return nil, fmt.Errorf("the report has format version %d, but this pushctl reads only versions up to %d: use a newer pushctl", r.Form, Form)
	}
	return r, nil
}
