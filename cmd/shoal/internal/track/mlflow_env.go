package track

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"shoal/internal/text"
)

// readEnvironment follows the variables of MLflow's own client. It refuses those that Shoal can't follow, because the
// run would end up elsewhere than the user expects.
func (c *client) readEnvironment() (err error) {
	const login = "this way to log in is not supported: unset it, and set " + credentials
	sigV4, err := isOn("MLFLOW_TRACKING_AWS_SIGV4")
	switch {
	case err != nil:
		return err
	case sigV4:
		return fmt.Errorf("MLFLOW_TRACKING_AWS_SIGV4: %s", login)
	case os.Getenv("MLFLOW_TRACKING_AUTH") != "":
		return fmt.Errorf("MLFLOW_TRACKING_AUTH: %s", login)
	case os.Getenv("MLFLOW_RUN_ID") != "":
		return errors.New("MLFLOW_RUN_ID: shoal makes an MLflow run of its own, and finds it again on a resume: unset it")
	}
	const retries = "MLFLOW_HTTP_REQUEST_MAX_RETRIES"
	if c.retries, err = strconv.Atoi(cmp.Or(os.Getenv(retries), "7")); err != nil || c.retries < 0 {
		return fmt.Errorf("%s: give a whole number from 0", retries)
	}
	c.workspace = strings.TrimSpace(os.Getenv("MLFLOW_WORKSPACE"))
	c.readCredentials()
	return nil
}

func isOn(name string) (bool, error) {
	switch strings.ToLower(os.Getenv(name)) {
	case "true", "1":
		return true, nil
	case "false", "0", "":
		return false, nil
	}
	return false, fmt.Errorf("%s: give true or false", name)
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

// tlsSettings says which servers to trust, and which certificate to show them.
func tlsSettings() (settings *tls.Config, err error) {
	const server, own = "MLFLOW_TRACKING_SERVER_CERT_PATH", "MLFLOW_TRACKING_CLIENT_CERT_PATH"
	const insecure = "MLFLOW_TRACKING_INSECURE_TLS"
	settings = new(tls.Config)
	if settings.InsecureSkipVerify, err = isOn(insecure); err != nil {
		return nil, err
	}
	if path := os.Getenv(server); path != "" {
		pem, err := os.ReadFile(path)
		switch settings.RootCAs = x509.NewCertPool(); {
		case settings.InsecureSkipVerify:
			return nil, fmt.Errorf("%s and %s contradict each other: unset one", server, insecure)
		case err != nil:
			return nil, fmt.Errorf("%s: %w", server, err)
		case !settings.RootCAs.AppendCertsFromPEM(text.UTF8(pem)):
			return nil, fmt.Errorf("%s: %s holds no certificate in PEM format", server, path)
		}
	}
	if path := os.Getenv(own); path != "" {
		pem, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", own, err)
		}
		pair, err := tls.X509KeyPair(text.UTF8(pem), text.UTF8(pem))
		if err != nil {
			return nil, fmt.Errorf("%s: %s must hold a certificate and its key in PEM format: %w", own, path, err)
		}
		settings.Certificates = []tls.Certificate{pair}
	}
	return settings, nil
}
