"""Prints what TensorBoard and MLflow have of one run, as JSON: trackers.py FOLDER URL DOWNLOADS."""

import json
import sys
from typing import Any

from mlflow import MlflowClient
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator
from tensorboard.plugins.hparams import metadata


def read_tensorboard(folder: str) -> dict[str, Any]:
    # Sampling and purging are off, because they would hide duplicates.
    events = EventAccumulator(folder, size_guidance={"scalars": 0}, purge_orphaned_data=False).Reload()
    session = events.PluginTagToContent("hparams")[metadata.SESSION_START_INFO_TAG]
    return {
        "series": {tag: [(e.step, e.value) for e in events.Scalars(tag)] for tag in events.Tags()["scalars"]},
        "lr": metadata.parse_session_start_info_plugin_data(session).hparams["train.lr"].number_value,
        "hash": events.Tensors("state_hash")[0].tensor_proto.string_val[0].decode().strip(),
    }


def read_mlflow(url: str, downloads: str) -> dict[str, Any]:
    client = MlflowClient(url)
    (experiment,) = client.search_experiments(filter_string="name = 'reference'")
    (run,) = client.search_runs([experiment.experiment_id])
    assert run.info.status == "FINISHED", run.info.status
    client.download_artifacts(run.info.run_id, "model", downloads)
    return {
        "series": {
            key: sorted((m.step, m.value) for m in client.get_metric_history(run.info.run_id, key))
            for key in run.data.metrics
        },
        "lr": float(run.data.params["train.lr"]),
        "hash": run.data.tags["shoal.state_hash"],
    }


if __name__ == "__main__":
    json.dump({"TensorBoard": read_tensorboard(sys.argv[1]), "MLflow": read_mlflow(*sys.argv[2:])}, sys.stdout)
