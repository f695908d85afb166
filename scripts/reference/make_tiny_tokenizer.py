"""Write testdata/hf/tokenizer: a byte-level BPE of 320 ids with a ChatML template, trained on examples/log.jsonl."""

import json
import re
from collections import Counter
from itertools import pairwise
from pathlib import Path

ROOT = Path(__file__).parents[2]
SIZE = 320
CONTROL = ["<|endoftext|>", "<|im_start|>", "<|im_end|>"]
TEMPLATE = (
    "{% for m in messages %}{{ '<|im_start|>' + m['role'] + '\\n' + m['content'] + '<|im_end|>\\n' }}{% endfor %}"
    "{% if add_generation_prompt %}{{ '<|im_start|>assistant\\n' }}{% endif %}"
)


def alphabet() -> list[str]:
    """Return the character that stands for each byte."""
    hidden = [*range(0x21), *range(0x7F, 0xA1), 0xAD]
    return [chr(0x100 + hidden.index(b) if b in hidden else b) for b in range(256)]


def train(text: str, count: int) -> list[tuple[str, str]]:
    """Return the first merges of a text."""
    letters = alphabet()
    words = Counter(" ".join(letters[b] for b in w.encode()) for w in re.findall(r" ?[A-Za-z]+| ?[^\s\w]+", text))
    merges = []
    for _ in range(count):
        pairs: Counter[tuple[str, str]] = Counter()
        for word, n in words.items():
            for pair in pairwise(word.split()):
                pairs[pair] += n
        a, b = pairs.most_common(1)[0][0]
        merges.append((a, b))
        words = Counter({f" {word} ".replace(f" {a} {b} ", f" {a}{b} ").strip(): n for word, n in words.items()})
    return merges


def main() -> None:
    """Write the folder."""
    chats = [json.loads(line) for line in (ROOT / "examples/log.jsonl").read_text().splitlines()]
    text = "".join(f"{m['role']}\n{m['content']}\n" for chat in chats for m in chat["messages"])
    merges = train(text, SIZE - 256 - len(CONTROL))
    tokens = CONTROL + alphabet() + [a + b for a, b in merges]
    flags = {"single_word": False, "lstrip": False, "rstrip": False, "normalized": False, "special": True}
    byte_level = {"type": "ByteLevel", "add_prefix_space": False, "trim_offsets": True, "use_regex": True}
    files = {
        "tokenizer.json": {
            "version": "1.0",
            "added_tokens": [{"id": i, "content": token, **flags} for i, token in enumerate(CONTROL)],
            "pre_tokenizer": byte_level,
            "decoder": byte_level,
            "model": {"type": "BPE", "vocab": {token: i for i, token in enumerate(tokens)}, "merges": merges},
        },
        "tokenizer_config.json": {
            "tokenizer_class": "PreTrainedTokenizerFast",
            "bos_token": "<|im_start|>",
            "eos_token": "<|im_end|>",
            "pad_token": "<|im_end|>",
            "chat_template": TEMPLATE,
        },
    }
    for name, content in files.items():
        (ROOT / "testdata/hf/tokenizer" / name).write_text(json.dumps(content, ensure_ascii=False) + "\n", "utf-8")


if __name__ == "__main__":
    main()
