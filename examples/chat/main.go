// Chat is the back end of chat rooms with an assistant. It signs tokens, and checks and publishes what users say. It has no
// database: the nodes keep the messages, and know who is online and who is typing. README.md says how to start it.
package main

import (
	"cmp"
	"crypto/rand"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"html/template"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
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
	nodeList := flag.String("node", "http://127.0.0.1:7401", "server APIs of the nodes, separated by commas")
	clients := flag.String("clients", "http://127.0.0.1:7400", "address at which clients reach a node")
	secretFile := flag.String("secret-file", "", "the file of pushfleetd --auth-jwt-hs256-secret-file")
	life := flag.Duration("token-life", 5*time.Minute, "lifetime of a connection's token")
	pace := flag.Duration("pace", 100*time.Millisecond, "time that the assistant takes for a word")
	flag.Parse()
	secret, err := os.ReadFile(*secretFile)
	if err != nil {
		log.Fatalf("%v: give the node's file with -secret-file", err)
	}
	nodes := strings.Split(*nodeList, ",")
	push := publish.New(nodes, publish.Options{})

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
	say := func(r *http.Request, user, group string) (any, error) {
		text, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, 1000))
		if err != nil {
			return nil, err
		}
		id := r.PathValue("id") // of the line to edit
		result, err := push.Send(r.Context(), publish.Message{Group: group, Class: "stored", From: user,
			ID: cmp.Or(id, rand.Text()+"-"+user), Replace: id != "", Data: map[string]string{"name": cmp.Or(staff[user], user), "text": string(text)}})
		if question, asks := strings.CutPrefix(string(text), "@assistant "); asks && id == "" && err == nil {
			go answer(push, group, question, *pace) // ends with the answer
		}
		return result, err
	}
	handle("POST /rooms/{room}", say)
	handle("PUT /rooms/{room}/{id}", say)
	handle("DELETE /rooms/{room}/{id}", func(r *http.Request, _, group string) (result any, err error) {
		for _, node := range nodes {
			result, err = backend.NewAPI(node, publish.Options{}).Delete(r.Context(), backend.Deletion{Group: group, ID: r.PathValue("id")})
			if err == nil {
				break
			}
		}
		return result, err
	})
	l, err := net.Listen("tcp", *listen)
	if err != nil {
		log.Fatal(err)
	}
	log.Printf("http://%s/?user=ann and http://%[1]s/?user=cy", l.Addr())
	log.Fatal(http.Serve(l, nil))
}

// handle serves a call with a JSON result. It keeps guests out of the private room, and users from other users' lines.
func handle(route string, call func(r *http.Request, user, group string) (any, error)) {
	http.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
		user, room := r.URL.Query().Get("user"), r.PathValue("room") // your application takes the user from its session
		_, author, _ := strings.Cut(r.PathValue("id"), "-")
		if room == "staff" && staff[user] == "" || r.PathValue("id") != "" && author != user {
			http.Error(w, "this is not allowed", http.StatusForbidden)
			return
		}
		result, err := call(r, user, "room:"+room)
		if refusal, ok := errors.AsType[*publish.Error](err); ok && refusal.Code == "not_found" {
			http.Error(w, "this line is gone", http.StatusNotFound)
		} else if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} else {
			json.NewEncoder(w).Encode(result)
		}
	})
}
