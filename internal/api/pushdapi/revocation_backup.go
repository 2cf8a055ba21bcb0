package pushdapi

import (
	"context"
	"io"
	"net/http"
)

// ExportRevocations returns the node's record of revocations as lines of text.
func (c *Client) ExportRevocations(ctx context.Context) (string, error) {
	resp, err := c.open(ctx, http.MethodGet, "/v1/revocations", nil, nil)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// ImportRevocations adds the lines of an export to the node's record.
func (c *Client) ImportRevocations(ctx context.Context, export io.Reader) error {
	resp, err := c.open(ctx, http.MethodPost, "/v1/revocations", nil, export)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}
