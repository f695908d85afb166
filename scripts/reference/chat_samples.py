"""Print the ids that transformers gives each chat of a file, and the length of the prompt before its last answer.

Usage: chat_samples.py MODEL_FOLDER CHATS.jsonl
"""

import json
import sys
from pathlib import Path

from transformers import AutoTokenizer


def main() -> None:
    """Print the samples as JSON."""
    encode = AutoTokenizer.from_pretrained(sys.argv[1]).apply_chat_template
    samples = []
    for line in Path(sys.argv[2]).read_bytes().splitlines():
        messages = json.loads(line)["messages"]
        prompt = encode(messages[:-1], add_generation_prompt=True, return_dict=False)
        samples.append({"ids": encode(messages, return_dict=False), "prompt": len(prompt)})
    print(json.dumps(samples))


if __name__ == "__main__":
    main()
