package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/tlsfile"
)

const accountDefault = "/var/run/secrets/kubernetes.io/serviceaccount"

// cluster reads from the Kubernetes API with a pod's service account. One GET does not
// justify client-go, which is larger than pushctl.
type cluster struct {
	address string // HOST:PORT
	account string // directory with token, ca.crt and namespace
}

func inCluster(getenv func(string) string, account string) (cluster, error) {
	host, port := getenv("KUBERNETES_SERVICE_HOST"), getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return cluster{}, errors.New("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set: run this command in a pod")
	}
	return cluster{net.JoinHostPort(host, port), account}, nil
}

// statefulSet is the name of a StatefulSet with the number of pods that it should have.
type statefulSet struct {
	name     string
	replicas int
}

// dropped reports whether a scale-down has taken the pod away. A StatefulSet that is scaled
// to zero has only been stopped, and keeps its members.
func (s statefulSet) dropped(pod string) bool {
	suffix, ok := strings.CutPrefix(pod, s.name+"-")
	ordinal, err := strconv.Atoi(suffix)
	return ok && err == nil && s.replicas > 0 && ordinal >= s.replicas
}

// scale reads the account's files on each call, because the kubelet replaces them.
func (c cluster) scale(ctx context.Context, name string) (statefulSet, error) {
	token, tokenErr := os.ReadFile(filepath.Join(c.account, "token"))
	namespace, namespaceErr := os.ReadFile(filepath.Join(c.account, "namespace"))
	roots, rootsErr := tlsfile.Client(filepath.Join(c.account, "ca.crt"))
	if err := cmp.Or(tokenErr, namespaceErr, rootsErr); err != nil {
		return statefulSet{}, fmt.Errorf("read the pod's service account: %w", err)
	}
	target := fmt.Sprintf("https://%s/apis/apps/v1/namespaces/%s/statefulsets/%s/scale", c.address, strings.TrimSpace(string(namespace)), url.PathEscape(name))
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return statefulSet{}, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: roots, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return statefulSet{}, fmt.Errorf("read the scale of StatefulSet %s: %w", name, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return statefulSet{}, fmt.Errorf("read the scale of StatefulSet %s: %s; check its name, and that the service account may get statefulsets/scale", name, response.Status)
	}
	var scale struct{ Spec struct{ Replicas int } }
	if err := json.NewDecoder(io.LimitReader(response.Body, 1<<20)).Decode(&scale); err != nil {
		return statefulSet{}, fmt.Errorf("read the scale of StatefulSet %s: %w", name, err)
	}
	return statefulSet{name, scale.Spec.Replicas}, nil
}
