package pusher

import (
	"encoding/json"
	"errors"
	"fmt"
)

// command is one message of a client.
type command struct {
	Event   string          `json:"event"`
	Channel Channel         `json:"channel"` // of a client event
	Data    json.RawMessage `json:"data"`
}

// arguments is the data of the protocol's own commands.
type arguments struct {
	Channel     Channel `json:"channel"`
	Auth        string  `json:"auth"`
	ChannelData string  `json:"channel_data"`
	UserData    string  `json:"user_data"`
}

func parseCommand(message []byte) (c command, err error) {
	if json.Unmarshal(message, &c) != nil || c.Event == "" {
		return c, errors.New(`the message is not an event: send a JSON object such as {"event":"pusher:ping","data":{}}`)
	}
	return c, nil
}

// arguments also reads an object that is encoded in a string, as some community clients send it.
func (c *command) arguments() (a arguments, err error) {
	if json.Unmarshal([]byte(DataText(c.Data)), &a) != nil {
		return a, fmt.Errorf("the data of %s must be an object whose values are strings", c.Event)
	}
	return a, nil
}

// member is a user as the back end describes them in channel_data or user_data.
type member struct {
	id   string
	info json.RawMessage // nil if there is none
}

// parseMember reads signed data. idField names the user by a string or a number.
func parseMember(text, idField string) (m member, err error) {
	var fields map[string]json.RawMessage
	if json.Unmarshal([]byte(text), &fields) != nil {
		return m, errors.New("the signed data must be a JSON object")
	}
	var number json.Number
	if json.Unmarshal(fields[idField], &m.id) != nil && json.Unmarshal(fields[idField], &number) == nil {
		m.id = number.String()
	}
	if !ValidName(m.id) {
		return m, fmt.Errorf("%s must be a number or a string of 1 to %d bytes without control characters", idField, NameMax)
	}
	if info := fields["user_info"]; info != nil && string(info) != "null" {
		m.info = compact(info)
	}
	if len(m.info) > UserInfoMax {
		return m, fmt.Errorf("user_info has %d bytes, the limit is %d", len(m.info), UserInfoMax)
	}
	return m, nil
}
