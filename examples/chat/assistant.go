package main

import (
	"context"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/client/publish"
)

// answer streams the assistant's answer to a room, where it becomes one stored line. Put your model in the place of its
// fixed text.
func answer(push *publish.Publisher, group, question string, pace time.Duration) {
	ctx := context.Background()
	text := fmt.Sprintf("You asked: %s I am only an example, so I know no answer. But reload the page while I write, and you will miss no word.", question)
	stream := push.Answer(publish.Message{Group: group, Class: "stored", From: "assistant"})
	for word := range strings.SplitAfterSeq(text, " ") {
		time.Sleep(pace)
		if stream.Append(ctx, word) != nil {
			break // Done returns the error
		}
	}
	if _, err := stream.Done(ctx); err != nil {
		log.Printf("the answer in %s is incomplete: %v", group, err)
	}
}
