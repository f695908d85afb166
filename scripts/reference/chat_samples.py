"""Print, for each answer in a file of chats, the ids that transformers gives its prompt and the chat that ends with it.

Usage: chat_samples.py CHATS.jsonl MODEL_FOLDER...
"""

import json
import sys
from datetime import datetime
from functools import partial
from pathlib import Path
from unittest.mock import patch

from transformers import AutoTokenizer


def main() -> None:
    """Print the answers as JSON, by folder and chat."""
    chats = [json.loads(line) for line in Path(sys.argv[1]).read_bytes().splitlines()]
    result: dict[str, list[list[dict[str, list[int]]]]] = {}
    for folder in sys.argv[2:]:
        apply, result[folder] = AutoTokenizer.from_pretrained(folder).apply_chat_template, []
        for chat in chats:
            encode = partial(apply, tools=chat.get("tools"), return_dict=False, **chat.get("chat_template_kwargs", {}))
            messages = chat["messages"]
            answers = [
                {"prompt": encode(messages[:i], add_generation_prompt=True), "whole": encode(messages[: i + 1])}
                for i, message in enumerate(messages)
                if message["role"] == "assistant"
            ]
            result[folder].append(answers)
    print(json.dumps(result))


if __name__ == "__main__":
    with patch("transformers.utils.chat_template_utils.datetime") as clock:
        clock.now.return_value = datetime(2024, 7, 26)
        main()
