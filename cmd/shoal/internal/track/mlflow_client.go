package track

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"shoal/internal/text"
)

const (
	answerWait  = 20 * time.Second // how long a request may go without progress
	storeRate   = 5 << 20          // bytes per second; the server gets extra time to store an upload at this rate
	maxAnswer   = 16 << 20         // bytes
	credentials = "MLFLOW_TRACKING_USERNAME and MLFLOW_TRACKING_PASSWORD, or MLFLOW_TRACKING_TOKEN"
)

// client calls MLflow's REST API. Its errors never contain credentials.
type client struct {
	base    string // without a final slash
	auth    string // the Authorization header
	secrets []string
	wait    time.Duration
	http    http.Client
}

func newClient(address string) (*client, error) {
	u, err := url.Parse(address)
	switch { // these errors don't repeat the address, which may hold a password
	case strings.ContainsAny(strings.Split(address, "#/")[0], "@?"):
		return nil, errors.New("the URL must have no credentials and no query: set " + credentials)
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return nil, errors.New("give the URL of a tracking server, as in http://localhost:5000; `mlflow server` starts one")
	}
	u.Fragment = "" // a URL copied from the browser has one
	c := &client{base: strings.TrimRight(u.String(), "/"), wait: answerWait}
	c.readCredentials()
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	transport.TLSClientConfig, err = trustedServers()
	c.http = http.Client{Transport: transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return c, err
}

// readCredentials prefers a password to a token, as MLflow's own client does.
func (c *client) readCredentials() {
	user, password := os.Getenv("MLFLOW_TRACKING_USERNAME"), os.Getenv("MLFLOW_TRACKING_PASSWORD")
	if token := strings.TrimSpace(os.Getenv("MLFLOW_TRACKING_TOKEN")); user != "" && password != "" {
		pair := base64.StdEncoding.EncodeToString([]byte(user + ":" + password))
		c.auth, c.secrets = "Basic "+pair, []string{pair, password}
	} else if token != "" {
		c.auth, c.secrets = "Bearer "+token, []string{token}
	}
}

// trustedServers returns nil unless the user has named certificates to use instead of the system's.
func trustedServers() (*tls.Config, error) {
	const name = "MLFLOW_TRACKING_SERVER_CERT_PATH"
	path, pool := os.Getenv(name), x509.NewCertPool()
	if path == "" {
		return nil, nil
	}
	pem, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if !pool.AppendCertsFromPEM(text.UTF8(pem)) {
		return nil, fmt.Errorf("%s: %s holds no certificate in PEM format", name, path)
	}
	return &tls.Config{RootCAs: pool}, nil
}

// object is a JSON object in a request.
type object = map[string]any

func (c *client) get(ctx context.Context, method, key, value string, answer any) error {
	return c.do(ctx, http.MethodGet, "mlflow/"+method+"?"+key+"="+url.QueryEscape(value), nil, 0, answer)
}

func (c *client) post(ctx context.Context, method string, request object, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPost, "mlflow/"+method, bytes.NewReader(body), int64(len(body)), answer)
}

// upload stores a local file as the artifact with the given escaped path.
func (c *client) upload(ctx context.Context, artifact, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPut, "mlflow-artifacts/artifacts"+artifact, file, info.Size(), nil)
}

// do sends a request. It decodes the response into answer, unless that is nil.
func (c *client) do(ctx context.Context, verb, path string, body io.Reader, size int64, answer any) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	wait := c.wait + time.Duration(size/storeRate)*time.Second
	timer := time.AfterFunc(wait, func() { cancel(fmt.Errorf("no answer in %v", wait)) })
	defer timer.Stop()
	if body != nil {
		body = watched{body, func() { timer.Reset(wait) }}
	}
	request, err := http.NewRequestWithContext(ctx, verb, c.base+"/api/2.0/"+path, body)
	if err != nil {
		return err
	}
	request.ContentLength = size
	if verb == http.MethodPost {
		request.Header.Set("Content-Type", "application/json")
	}
	if c.auth != "" {
		request.Header.Set("Authorization", c.auth)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return fmt.Errorf("can't reach %s (%s): check the URL and the server", c.base, c.quote(errors.Unwrap(err).Error()))
	}
	defer response.Body.Close()
	return c.decode(response, answer)
}

// watched is a reader that reports its progress.
type watched struct {
	r          io.Reader
	progressed func()
}

func (w watched) Read(p []byte) (int, error) {
	w.progressed()
	return w.r.Read(p)
}

// apiError is an error in MLflow's own format.
type apiError struct {
	Code    string `json:"error_code"`
	Message string `json:"message"`
}

func (e *apiError) Error() string { return "the server says: " + e.Message }

func hasCode(err error, code string) bool {
	refused, ok := errors.AsType[*apiError](err)
	return ok && refused.Code == code
}

func (c *client) decode(response *http.Response, answer any) error {
	body, code := json.NewDecoder(io.LimitReader(response.Body, maxAnswer)), response.StatusCode
	status := fmt.Sprintf("%s answers %d %s", c.base, code, http.StatusText(code))
	var refused apiError
	switch {
	case code == http.StatusOK:
		if answer != nil && body.Decode(answer) != nil {
			return c.notMLflow()
		}
		return nil
	case code == http.StatusUnauthorized:
		return fmt.Errorf("%s: check %s", status, credentials)
	case code == http.StatusForbidden:
		return fmt.Errorf("%s: check the server's allowed hosts, and %s", status, credentials)
	case code/100 == 3:
		return fmt.Errorf("%s: give the URL that it redirects to", status)
	case body.Decode(&refused) == nil && refused.Code != "":
		refused.Message = c.quote(refused.Message)
		return &refused
	case code == http.StatusNotFound:
		return c.notMLflow()
	}
	return errors.New(status)
}

func (c *client) notMLflow() error {
	return fmt.Errorf("%s doesn't answer like an MLflow server: check the URL", c.base)
}

// quote makes text from the server suitable for use in an error message.
func (c *client) quote(s string) string {
	for _, secret := range c.secrets {
		s = strings.ReplaceAll(s, secret, "***")
	}
	return fmt.Sprintf("%.300s", text.Line(s))
}
