package kubernetes

import (
	"bytes"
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

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
)

const accountDefault = "/var/run/secrets/kubernetes.io/serviceaccount"

// cluster calls the Kubernetes API with a pod's service account. Three requests do not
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

func (c cluster) scale(ctx context.Context, name string) (statefulSet, error) {
	var scale struct{ Spec struct{ Replicas int } }
	if err := c.call(ctx, http.MethodGet, "apis/apps/v1", "statefulsets/"+url.PathEscape(name)+"/scale", nil, &scale); err != nil {
		return statefulSet{}, fmt.Errorf("read the scale of StatefulSet %s: %w", name, err)
	}
	return statefulSet{name, scale.Spec.Replicas}, nil
}

// secret is a part of a Secret. As a patch, it fails if the Secret has changed since it was read.
type secret struct {
	Metadata struct {
		ResourceVersion string `json:"resourceVersion"`
	} `json:"metadata"`
	Data map[string][]byte `json:"data"`
}

func (c cluster) secret(ctx context.Context, name string) (*secret, error) {
	s := &secret{}
	return s, c.call(ctx, http.MethodGet, "api/v1", "secrets/"+url.PathEscape(name), nil, s)
}

func (c cluster) patchSecret(ctx context.Context, name string, s *secret) error {
	patch, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return c.call(ctx, http.MethodPatch, "api/v1", "secrets/"+url.PathEscape(name), patch, &secret{})
}

// call requests a resource of the pod's namespace. It reads the account's files each time, because the kubelet
// replaces them.
func (c cluster) call(ctx context.Context, method, group, resource string, patch []byte, result any) error {
	token, tokenErr := os.ReadFile(filepath.Join(c.account, "token"))
	namespace, namespaceErr := os.ReadFile(filepath.Join(c.account, "namespace"))
	roots, rootsErr := tlsfile.Client(filepath.Join(c.account, "ca.crt"))
	if err := cmp.Or(tokenErr, namespaceErr, rootsErr); err != nil {
		return fmt.Errorf("read the pod's service account: %w", err)
	}
	target := fmt.Sprintf("https://%s/%s/namespaces/%s/%s", c.address, group, strings.TrimSpace(string(namespace)), resource)
	request, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(patch))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	if patch != nil {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: roots, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return json.NewDecoder(io.LimitReader(response.Body, 1<<20)).Decode(result)
	case http.StatusConflict:
		return errChanged
	}
	return fmt.Errorf("%s; check its name, and that the service account may %s %s", response.Status, strings.ToLower(method), resource)
}

var errChanged = errors.New("the resource has changed since it was read")
