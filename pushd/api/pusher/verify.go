package pusher

import (
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// skewMax is how many seconds a request's timestamp may differ from the node's clock.
const skewMax = 600

// verify checks the signature of a request apart from its body, and returns its parameters.
func verify(app *pusher.App, method string, u *url.URL, now time.Time) (url.Values, error) {
	query, err := parseQuery(u.RawQuery)
	if err != nil {
		return nil, err
	}
	at, err := strconv.ParseInt(query.Get("auth_timestamp"), 10, 64)
	switch {
	case query.Get("auth_key") != app.Key:
		return nil, errors.New("auth_key is not the key of this application")
	case query.Get("auth_version") != "1.0":
		return nil, errors.New("auth_version must be 1.0")
	case err != nil || at < now.Unix()-skewMax || at > now.Unix()+skewMax:
		return nil, fmt.Errorf("auth_timestamp must be within %d seconds of %d: check the clocks", skewMax, now.Unix())
	}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(query)) {
		if key != "auth_signature" {
			pairs = append(pairs, key+"="+query.Get(key))
		}
	}
	// SDKs differ in whether they sign a path's prefix and its escapes.
	for _, path := range []string{u.Path, u.EscapedPath()} {
		for _, signed := range []string{path[max(0, strings.Index(path, "/apps/")):], path} {
			if app.Signed(method+"\n"+signed+"\n"+strings.Join(pairs, "&"), query.Get("auth_signature")) {
				return query, nil
			}
		}
	}
	return nil, errors.New("auth_signature is not valid: check the application's secret")
}

// verifyBody checks that a body is the one that the signed parameters name.
func verifyBody(query url.Values, body []byte) error {
	if sum := md5.Sum(body); (len(body) > 0 || query.Has("body_md5")) && query.Get("body_md5") != hex.EncodeToString(sum[:]) {
		return errors.New("body_md5 must be the MD5 of the body, in lower-case hex")
	}
	return nil
}

// parseQuery returns the parameters with keys in lower case. Unlike url.ParseQuery it accepts semicolons, which
// channel names may have and the SDK for Node does not escape.
func parseQuery(raw string) (url.Values, error) {
	parsed, err := url.ParseQuery(strings.ReplaceAll(raw, ";", "%3B"))
	if err != nil {
		return nil, errors.New("cannot parse the query: percent-encode its values")
	}
	query := url.Values{}
	for key, values := range parsed {
		if key = strings.ToLower(key); len(values) > 1 || query.Has(key) {
			return nil, fmt.Errorf("the parameter %.40q is repeated", key)
		}
		query[key] = values
	}
	return query, nil
}
