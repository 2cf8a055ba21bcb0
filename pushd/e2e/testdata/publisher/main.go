// Publisher sends the messages on its standard input, one on each line, and prints the ID of each confirmed message.
// It builds with the library of this build and of the last release.
//
//	publisher URL TOKEN together|sequential|plain
//
// The mode plain is sequential, and uses POST /v1/send instead of the library.
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"

	"github.com/pushfleet/pushfleet/client/publish"
)

func main() {
	url, token, mode := os.Args[1], os.Args[2], os.Args[3]
	ctx := context.Background()
	p := publish.New([]string{url}, publish.Options{Token: func(context.Context) (string, error) { return token, nil }})
	input, err := io.ReadAll(os.Stdin)
	check(err)
	out := bufio.NewWriter(os.Stdout)
	defer out.Flush()
	for line := range bytes.Lines(input) {
		var m publish.Message
		check(json.Unmarshal(line, &m))
		confirm := func(_ publish.Result, err error) {
			check(err)
			fmt.Fprintln(out, m.ID)
		}
		switch mode {
		case "together":
			check(p.Queue(ctx, m, confirm))
		case "sequential":
			confirm(p.Send(ctx, m))
		default:
			confirm(publish.Result{}, post(url+"/v1/send", token, line))
		}
	}
	check(p.Flush(ctx))
}

func post(url, token string, body []byte) error {
	request, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return err
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
