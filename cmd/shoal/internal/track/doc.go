// Package track logs a run to TensorBoard and MLflow. Training only appends to a queue, so it never waits for them.
//
// Each destination is called a sink. Whenever a sink is opened, it reports the last step already logged in each series,
// and from then on it is sent only later steps. The queue begins with the run's whole history, so neither a resume nor
// an outage leaves a gap or a duplicate.
//
//	track.go          Tracker, which turns progress into points
//	feed.go           the queue and goroutine of one sink
//	tensorboard.go    a folder of event files; events.go has their format
//	mlflow.go         an MLflow run; mlflow_client.go sends the requests
package track
