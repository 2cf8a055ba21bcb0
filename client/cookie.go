package client

import (
	"context"
	"net/http"
)

// refreshCookie has the application put a new cookie into the jar.
func (c *Client) refreshCookie(ctx context.Context) error {
	loggedIn, err := c.options.RefreshCookie(ctx)
	if err != nil {
		return err
	}
	if !loggedIn {
		return errNoToken
	}
	c.valid, c.fresh = true, true
	return nil
}

// cookieTransport adds Options.Jar and Options.Origin to requests.
type cookieTransport struct {
	next   http.RoundTripper
	jar    http.CookieJar
	origin string
}

func (t cookieTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context())
	if t.origin != "" {
		request.Header.Set("Origin", t.origin)
	}
	if t.jar == nil {
		return t.next.RoundTrip(request)
	}
	for _, cookie := range t.jar.Cookies(request.URL) {
		request.AddCookie(cookie)
	}
	response, err := t.next.RoundTrip(request)
	if err == nil {
		t.jar.SetCookies(request.URL, response.Cookies())
	}
	return response, err
}
