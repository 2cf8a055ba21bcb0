package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func TestJobTakesALongListOfUsers(t *testing.T) {
	r, _, call := bearers(t)
	users := testsize.Pick(1_000_000, 100_000)
	var list strings.Builder
	for i := range users - 1 {
		fmt.Fprintf(&list, `"shop:%08x-0000-4000-8000-000000000000",`, i)
	}
	f := func(last string, wantStatus int, want string) {
		t.Helper()
		status, text := call("shop", "POST /v1/jobs", `{"rate":1000,"data":1,"users":[`+list.String()+last+`]}`)
		if status != wantStatus || !strings.Contains(text, want) {
			t.Errorf("with the last user %s: got %d %.200s", last, status, text)
		}
	}
	f(`"shop:last"`, http.StatusOK, fmt.Sprintf(`"users":%d`, users))
	f(`"chat:last"`, http.StatusForbidden, "chat:last")
	if _, err := r.Registry.Set("jobs.body_bytes_max", "2MiB", "test", ""); err != nil {
		t.Fatal(err)
	}
	list.Reset()
	list.WriteString(strings.Repeat(`"shop:ann",`, 200_000))
	f(`"shop:last"`, http.StatusRequestEntityTooLarge, "jobs.body_bytes_max")
}
