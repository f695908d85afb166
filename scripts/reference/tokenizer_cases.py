"""Train a small tokenizer of each supported kind, and print it with the ids that the tokenizers library gives.

The texts are the first 250 in testdata/token-cases.json.gz, and every Nth of the others:

    python scripts/reference/tokenizer_cases.py 100 | gzip -9n > internal/tokenizer/testdata/kinds.json.gz

Folders after N are taken instead, with the tokenizer.json that they have.
"""

import gzip
import json
import sys
from pathlib import Path

from make_family_tokenizers import LLAMA3, families
from tokenizers import AddedToken, Regex, Tokenizer, decoders, models, normalizers, processors, trainers
from tokenizers import pre_tokenizers as pre

ROOT = Path(__file__).parents[2]
FIRST = 250
CONTROL = ["<unk>", "<s>", "</s>", "<|endoftext|>", "<|im_start|>", "<|im_end|>"]
EXTRA = [
    "<s>a</s>b <s> c</s>",
    "a  <left>  b  <right>  c<left><right>",
    "<plain>a <plain> b<plain>er",
    "unmergeable, unmergeables",
    "IT'S WE'LL it'\u017f",
    "e\u0301 \u212b \u1100\u1161 a\u034f\u0301",
    "\u2581a \u2581\u2581b",
    "<|user|>\n a <|end|>\n<|assistant|> \n\nb</s>\u00a0 c",
    "<bos><start_of_turn>user\n\n\n\ta<table>  <end_of_turn>\n",
    "<s>[INST] a[/INST] b</s> [INST]c",
    "HTMLParser's camelCase I'LL \u01c5a a/b//\n/",
]


def byte_level(*steps: pre.PreTokenizer) -> Tokenizer:
    """Return an untrained tokenizer in the style of GPT-2."""
    t = Tokenizer(models.BPE())
    t.pre_tokenizer, t.decoder = pre.Sequence(list(steps)), decoders.ByteLevel()
    return t


def sentencepiece(pre_tokenizer: pre.PreTokenizer | None) -> Tokenizer:
    """Return an untrained tokenizer in the style of Llama 2."""
    t = Tokenizer(models.BPE(unk_token="<unk>", fuse_unk=True, byte_fallback=True))
    t.pre_tokenizer = pre_tokenizer
    steps = [decoders.Replace("\u2581", " "), decoders.ByteFallback(), decoders.Fuse(), decoders.Strip(" ", 1, 0)]
    t.decoder = decoders.Sequence(steps)
    t.post_processor = processors.TemplateProcessing(single="<s> $A", special_tokens=[("<s>", 1)])
    return t


def kinds() -> dict[str, Tokenizer]:
    """Return the untrained tokenizers by name."""
    words, only_bytes = pre.ByteLevel(add_prefix_space=False), pre.ByteLevel(add_prefix_space=False, use_regex=False)
    t = {
        "gpt2": byte_level(words),
        "smollm2": byte_level(pre.Digits(individual_digits=True), words),
        "prefix-space": byte_level(pre.Digits(), pre.Split(".", "isolated"), pre.ByteLevel()),
        "llama3": byte_level(pre.Split(Regex(LLAMA3), "isolated"), only_bytes),
        "qwen": byte_level(pre.Split(Regex(LLAMA3.replace("{1,3}", "")), "isolated"), only_bytes),
        "llama2": sentencepiece(None),
        "metaspace-first": sentencepiece(pre.Metaspace(prepend_scheme="first", split=False)),
        "metaspace-always": sentencepiece(pre.Metaspace()),
        "no-fallback": sentencepiece(pre.Metaspace(prepend_scheme="never")),
        "removed": byte_level(
            pre.Split("e", "removed"), pre.Split(Regex(r"\S+ ?"), "removed", invert=True), only_bytes
        ),
        "merged": byte_level(pre.Split(Regex("[ e]|(?=t)"), "merged_with_previous"), only_bytes),
        "merged-inverted": byte_level(pre.Split(Regex("[ e]|(?=t)"), "merged_with_previous", invert=True), only_bytes),
        **{name: families()[name].steps for name in ["tekken", "phi4", "gemma3"]},
    }
    both = processors.TemplateProcessing(single="<s> $A </s>", special_tokens=[("<s>", 1), ("</s>", 2)])
    t["llama3"].post_processor = processors.Sequence([processors.ByteLevel(), both])
    t["llama3"].model.ignore_merges = True
    t["qwen"].normalizer = normalizers.NFC()
    t["llama2"].normalizer = normalizers.Sequence([normalizers.Prepend("\u2581"), normalizers.Replace(" ", "\u2581")])
    t["no-fallback"].model.byte_fallback = False
    t["no-fallback"].decoder = decoders.Metaspace(prepend_scheme="never")
    return t


def train(t: Tokenizer, texts: list[str]) -> Tokenizer:
    """Return t with a vocabulary and added tokens."""
    spells_bytes = t.model.unk_token is None
    # Byte-level merges are learned across words, so that a missing cut changes the ids.
    student = byte_level(pre.ByteLevel(use_regex=False)) if spells_bytes else sentencepiece(pre.Metaspace())
    trainer = trainers.BpeTrainer(vocab_size=700, special_tokens=CONTROL, limit_alphabet=256, show_progress=False)
    student.train_from_iterator(texts, trainer)
    learned, file = json.loads(student.to_str())["model"], json.loads(t.to_str())
    for token in ["unmergeable"] if spells_bytes else [f"<0x{b:02X}>" for b in range(256)]:
        learned["vocab"][token] = len(learned["vocab"])
    file["model"].update(vocab=learned["vocab"], merges=learned["merges"])
    t = Tokenizer.from_str(json.dumps(file))
    t.add_special_tokens([*CONTROL, AddedToken("<left>", lstrip=True), AddedToken("<right>", rstrip=True)])
    t.add_tokens(["<plain>", "<plain>er"])
    return t


def main() -> None:
    """Print the cases as JSON."""
    every = [case["s"] for case in json.loads(gzip.decompress((ROOT / "testdata/token-cases.json.gz").read_bytes()))]
    texts = EXTRA + every[:FIRST] + every[FIRST :: int(sys.argv[1])]
    given = {folder: Tokenizer.from_file(f"{folder}/tokenizer.json") for folder in sys.argv[2:]}
    trained = given or {name: train(t, [s[:80] for s in every[:2000]]) for name, t in kinds().items()}
    result = {}
    for name, t in trained.items():
        decoded = [t.decode(t.encode(s, add_special_tokens=False).ids, skip_special_tokens=False) for s in texts]
        result[name] = {
            "tokenizer": json.loads(t.to_str()),
            "ids": [t.encode(s).ids for s in texts],
            "changed": {i: s for i, s in enumerate(decoded) if s != texts[i]},
        }
    json.dump({"texts": texts, "kinds": result}, sys.stdout, separators=(",", ":"))


if __name__ == "__main__":
    main()
