// Command testreport turns the output of "go test -json" into the report of "make test".
//
//	go test -json ./... | testreport watch RESULTS   print packages and failures, and append to RESULTS
//	go test -json ./... | testreport follow RESULTS  like watch, and also print the output of tests that pass
//	testreport undecided RESULTS ALLOWED             print the packages and names of the skips that are not allowed
//	testreport summary RESULTS ALLOWED               list failures and skips, and exit with 1 if the run has failed
//	testreport strict RESULTS ALLOWED                like summary, but a skip fails the run unless ALLOWED lists it
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 2 && (args[0] == "watch" || args[0] == "follow") {
		log := io.Discard
		if args[0] == "follow" {
			log = os.Stdout
		}
		file, err := os.OpenFile(args[1], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		return errors.Join(watch(os.Stdin, os.Stdout, log, file), file.Close())
	}
	if len(args) != 3 || !slices.Contains([]string{"undecided", "summary", "strict"}, args[0]) {
		return errors.New("usage: testreport watch|follow RESULTS | undecided|summary|strict RESULTS ALLOWED")
	}
	results, err := os.ReadFile(args[1])
	if err != nil {
		return err
	}
	allowed, err := os.ReadFile(args[2])
	if err != nil {
		return err
	}
	r, err := newReport(results, string(allowed))
	if err != nil {
		return err
	}
	if args[0] == "undecided" {
		r.undecided(os.Stdout)
		return nil
	}
	return r.summary(os.Stdout, args[0] == "strict")
}
