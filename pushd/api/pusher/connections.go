package pusher

import "strconv"

// connectionsQuestion starts the request for a node's number of connections. It is followed by the application.
const connectionsQuestion = "PUSHER-CONNECTIONS "

// countConnections serves Reverb's GET /connections.
func (a *API) countConnections(c *call) (any, error) {
	total := a.connectionsHere(c.app.Name)
	var found findings
	if a.Others != nil {
		var answers map[string][]byte
		answers, found.silent = a.Others.Ask(c.ctx, connectionsQuestion+c.app.Name)
		for node, answer := range answers {
			n, err := strconv.ParseInt(string(answer), 10, 64)
			if err != nil {
				found.silent = append(found.silent, node)
				continue
			}
			total += n
		}
	}
	return found.response(object{"connections": total}), nil
}

func (a *API) connectionsHere(app string) int64 {
	if owner := a.Broker.Apps.Of(app + ":"); owner != nil {
		return owner.Conns.Load()
	}
	return 0
}
