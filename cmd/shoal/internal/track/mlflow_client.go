package track

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal/internal/text"
)

const (
	answerWait   = 20 * time.Second // how long a request may go without progress
	storeRate    = 5 << 20          // bytes per second; the server gets extra time to store an upload at this rate
	maxRetryWait = 2 * time.Minute
	maxAnswer    = 16 << 20 // bytes
	credentials  = "MLFLOW_TRACKING_USERNAME and MLFLOW_TRACKING_PASSWORD, or MLFLOW_TRACKING_TOKEN"
)

// client calls MLflow's REST API. Its errors never contain credentials.
type client struct {
	base      string // without a final slash
	auth      string // the Authorization header
	secrets   []string
	workspace string // "" for the default one
	retries   int
	backoff   time.Duration // before the first retry; it doubles with each
	notice    func(string)
	wait      time.Duration
	http      http.Client
}

func newClient(address string, notice func(string)) (*client, error) {
	u, err := url.Parse(address)
	switch { // these errors don't repeat the address, which may hold a password
	case strings.ContainsAny(strings.Split(address, "#/")[0], "@?"):
		return nil, errors.New("the URL must have no credentials and no query: set " + credentials)
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return nil, errors.New("give the URL of a tracking server, as in http://localhost:5000; `mlflow server` starts one")
	}
	u.Fragment = "" // a URL copied from the browser has one
	c := &client{base: strings.TrimRight(u.String(), "/"), wait: answerWait, backoff: time.Second, notice: notice}
	if err := c.readEnvironment(); err != nil {
		return nil, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	transport.TLSClientConfig, err = tlsSettings()
	c.http = http.Client{Transport: transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return c, err
}

// object is a JSON object in a request.
type object = map[string]any

func (c *client) get(ctx context.Context, method, key, value string, answer any) error {
	return c.do(ctx, http.MethodGet, "mlflow/"+method+"?"+key+"="+url.QueryEscape(value), nil, answer)
}

func (c *client) post(ctx context.Context, method string, request object, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPost, "mlflow/"+method,
		io.NewSectionReader(bytes.NewReader(body), 0, int64(len(body))), answer)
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
	return c.do(ctx, http.MethodPut, "mlflow-artifacts/artifacts"+artifact, io.NewSectionReader(file, 0, info.Size()), nil)
}

// retried lists the statuses after which MLflow's own client tries again.
var retried = []int{http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusInternalServerError,
	http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}

// busyError is an answer with one of those statuses.
type busyError struct {
	error
	after time.Duration // from Retry-After; 0 if the server didn't say
}

func (e busyError) Unwrap() error { return e.error }

// do sends a request, and again while the server is busy. It decodes the response into answer, unless that is nil.
func (c *client) do(ctx context.Context, verb, path string, body *io.SectionReader, answer any) error {
	for try, backoff := 0, c.backoff; ; try, backoff = try+1, min(2*backoff, maxRetryWait) {
		var err error
		if body == nil {
			err = c.send(ctx, verb, path, nil, 0, answer)
		} else { // a reader of its own, since the last try's may still be in use
			err = c.send(ctx, verb, path, io.NewSectionReader(body, 0, body.Size()), body.Size(), answer)
		}
		busy, ok := errors.AsType[busyError](err)
		if !ok || try >= c.retries {
			return err
		}
		wait := min(cmp.Or(busy.after, backoff), maxRetryWait)
		if wait > quietWait && c.notice != nil {
			c.notice(fmt.Sprintf("MLflow is busy, trying again in %v: %v", wait, err))
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (c *client) send(ctx context.Context, verb, path string, body io.Reader, size int64, answer any) error {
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
	if c.workspace != "" {
		request.Header.Set("X-MLFLOW-WORKSPACE", c.workspace)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return fmt.Errorf("can't reach %s (%s): check the URL and the server", c.base, c.quote(errors.Unwrap(err).Error()))
	}
	defer response.Body.Close()
	if err = c.decode(response, answer); err != nil && slices.Contains(retried, response.StatusCode) {
		seconds, _ := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 16) // for a date, the backoff will do
		return busyError{err, time.Duration(seconds) * time.Second}
	}
	return err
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
