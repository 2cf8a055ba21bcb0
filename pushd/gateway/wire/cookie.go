package wire

import "net/http"

// Cookie returns the value of the first cookie with a name, or "". It skips malformed cookies, which other programs
// on the same domain may have set.
func (r *Request) Cookie(name string) string {
	cookie, err := (&http.Request{Header: http.Header{"Cookie": r.cookies}}).Cookie(name)
	if err != nil {
		return ""
	}
	return cookie.Value
}

// PageOrigins returns the origins that the requesting page may have. Browsers send no Origin header with a GET to the
// page's own origin, whose scheme a node behind a proxy does not know.
func (r *Request) PageOrigins() []string {
	switch {
	case r.Origin != "":
		return []string{r.Origin}
	case r.sameOrigin:
		return []string{"https://" + r.Host, "http://" + r.Host}
	}
	return nil
}
