// Chat is the back end of chat rooms: it signs tokens, publishes what users say, and serves the history.
// The node does the rest: names, who is online, and who is typing. README.md says how to start it.
package main

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"flag"
	"html/template"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
)

//go:embed page.html
var page string

// staff has the names of the users who may enter the private room. All others are guests.
var staff = map[string]string{"ann": "Ann Archer", "bob": "Bob Baker"}

func main() {
	listen := flag.String("listen", "127.0.0.1:8000", "address of the page")
	node := flag.String("node", "http://127.0.0.1:7401", "server API of a node")
	clients := flag.String("clients", "http://127.0.0.1:7400", "client listener of the node")
	secretFile := flag.String("secret-file", "", "the file of pushfleetd --auth-jwt-hs256-secret-file")
	life := flag.Duration("token-life", 5*time.Minute, "lifetime of a connection's token")
	flag.Parse()
	secret, err := os.ReadFile(*secretFile)
	if err != nil {
		log.Fatalf("%v: give the node's file with -secret-file", err)
	}
	push, api := publish.New([]string{*node}, publish.Options{}), backend.NewAPI(*node, publish.Options{})

	http.Handle("GET /pushfleet/", http.StripPrefix("/pushfleet", http.FileServer(http.Dir("clients/js/dist"))))
	http.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		template.Must(template.New("").Parse(page)).Execute(w, *clients+"/connect")
	})
	handle("GET /token", func(_ *http.Request, user, _ string) (any, error) {
		return backend.SignToken(secret, backend.Claims{User: user, TTL: *life, Info: cmp.Or(staff[user], user)})
	})
	handle("GET /rooms/{room}/token", func(_ *http.Request, user, group string) (any, error) {
		return backend.SignSubscriptionToken(secret, backend.SubscriptionClaims{User: user, Group: group, Publish: true})
	})
	handle("GET /rooms/{room}", func(r *http.Request, _, group string) (any, error) {
		history, err := api.GroupMessages(r.Context(), group, 0)
		return history.Messages, err
	})
	handle("POST /rooms/{room}", func(r *http.Request, user, group string) (any, error) {
		text, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, 1000))
		if err != nil {
			return nil, err
		}
		return push.Send(r.Context(), publish.Message{Group: group, Class: "stored", Data: cmp.Or(staff[user], user) + ": " + string(text)})
	})
	l, err := net.Listen("tcp", *listen)
	if err != nil {
		log.Fatal(err)
	}
	log.Printf("http://%s/?user=ann and http://%[1]s/?user=cy", l.Addr())
	log.Fatal(http.Serve(l, nil))
}

// handle serves a call with a JSON result, and keeps guests out of the private room.
func handle(route string, call func(r *http.Request, user, group string) (any, error)) {
	http.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
		user, room := r.URL.Query().Get("user"), r.PathValue("room") // your application takes the user from its session
		if room == "staff" && staff[user] == "" {
			http.Error(w, "this room is private", http.StatusForbidden)
		} else if result, err := call(r, user, "room:"+room); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} else {
			json.NewEncoder(w).Encode(result)
		}
	})
}
