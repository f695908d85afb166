"""Fetches files with Hugging Face's own client, and prints their paths: hub_cache.py online|offline MODEL FILE..."""

import os
import sys


def main() -> None:
    mode, model, *names = sys.argv[1:]
    os.environ["HF_HUB_OFFLINE"] = "1" if mode == "offline" else "0"  # read at import
    os.environ["HF_HUB_DISABLE_TELEMETRY"] = "1"
    from huggingface_hub import hf_hub_download, scan_cache_dir

    for name in names:
        print(hf_hub_download(model, name))
    if warnings := scan_cache_dir().warnings:
        sys.exit(str(warnings))


if __name__ == "__main__":
    main()
