"""Print how transformers renders internal/chat/testdata/chats.jsonl with each of the given templates.

For the stored cases, run this in internal/chat:

    python ../../scripts/reference/render_chats.py testdata/*.jinja > testdata/rendered.json
"""

import json
import sys
from datetime import datetime
from pathlib import Path
from unittest.mock import patch

from transformers import PreTrainedTokenizerFast

ROOT = Path(__file__).parents[2]


def main() -> None:
    """Print the texts as JSON, by template."""
    tokenizer = PreTrainedTokenizerFast.from_pretrained(ROOT / "testdata/hf/tokenizer")
    chats = [json.loads(line) for line in (ROOT / "internal/chat/testdata/chats.jsonl").read_bytes().splitlines()]
    rendered = {
        path: [
            tokenizer.apply_chat_template(
                chat["messages"],
                tools=chat.get("tools"),
                chat_template=Path(path).read_text("utf-8"),
                add_generation_prompt=chat["messages"][-1]["role"] != "assistant",
                tokenize=False,
            )
            for chat in chats
        ]
        for path in sys.argv[1:]
    }
    print(json.dumps(rendered, indent=1))


if __name__ == "__main__":
    with patch("transformers.utils.chat_template_utils.datetime") as clock:
        clock.now.return_value = datetime(2024, 7, 26)
        main()
