"""Write testdata/tokenizers: for each family, a tokenizer of 512 ids with the steps and token flags of the real one.

The templates are short stand-ins. They lay out chats without tools as the real ones do, except for built-in system
texts.
"""

import json
from dataclasses import dataclass
from pathlib import Path

from tokenizers import AddedToken, Regex, Tokenizer, decoders, models, normalizers, processors, trainers
from tokenizers import pre_tokenizers as pre

ROOT = Path(__file__).parents[2]
SIZE = 512
SPACE = "\u2581"
BYTES = [f"<0x{b:02X}>" for b in range(256)]

ENDINGS = r"(?i:'s|'t|'re|'ve|'m|'ll|'d)"
LEAD, UPPER, LOWER = r"[^\r\n\p{L}\p{N}]?", r"[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]", r"[\p{Ll}\p{Lm}\p{Lo}\p{M}]"
BLANKS = r"\s*[\r\n]+|\s+(?!\S)|\s+"
REST = r" ?[^\s\p{L}\p{N}]+[\r\n/]*|" + BLANKS
LLAMA3 = rf"{ENDINGS}|{LEAD}\p{{L}}+|\p{{N}}{{1,3}}| ?[^\s\p{{L}}\p{{N}}]+[\r\n]*|{BLANKS}"
TEKKEN = rf"{LEAD}{UPPER}*{LOWER}+|{LEAD}{UPPER}+{LOWER}*|\p{{N}}|{REST}"
PHI4 = rf"{LEAD}{UPPER}*{LOWER}+{ENDINGS}?|{LEAD}{UPPER}+{LOWER}*{ENDINGS}?|\p{{N}}{{1,3}}|{REST}"

SYSTEM = "{% set system = messages[0].content + '\\n\\n' if messages[0].role == 'system' else '' %}"
TURNS = "{{ bos_token }}{% for m in messages if m.role != 'system' %}"


def instructions(opening: str, closing: str, gap: str, where: str) -> str:
    """Return a template in Mistral's style, with the system text in the first or the last message."""
    question = f"'{opening}' + (system if loop.{where} else '') + m.content + '{closing}'"
    turn = f"{question} if m.role == 'user' else '{gap}' + m.content + eos_token"
    return SYSTEM + TURNS + "{{ " + turn + " }}{% endfor %}"


def phi(gap: str) -> str:
    """Return a template in Phi's style, which ends a finished chat with a second token."""
    return (
        "{% for m in messages %}{{ '<|' + m.role + '|>GAP' + m.content + '<|end|>GAP' }}{% endfor %}"
        "{{ '<|assistant|>GAP' if add_generation_prompt else eos_token }}"
    ).replace("GAP", gap)


GEMMA = (
    SYSTEM + TURNS + "{{ '<start_of_turn>' + ('model' if m.role == 'assistant' else m.role) + '\\n' }}"
    "{{ (system if loop.first else '') + (m.content | trim) + '<end_of_turn>\\n' }}{% endfor %}"
    "{{ '<start_of_turn>model\\n' if add_generation_prompt else '' }}"
)
SMOLLM3 = (
    SYSTEM + "{% set opening = '<|im_start|>assistant\\n' + "
    "('<think>\\n\\n</think>\\n' if '/no_think' in system or enable_thinking is false else '') %}"
    "{{ '<|im_start|>system\\n' + strftime_now('%d %B %Y') + '\\n' + system.replace('/no_think', '') }}"
    "{% for m in messages %}{% if m.role == 'user' %}{{ '<|im_start|>user\\n' + m.content + '<|im_end|>\\n' }}"
    "{% elif m.role == 'assistant' %}{{ opening }}"
    "{% generation %}{{ m.content.lstrip('\\n') + '<|im_end|>\\n' }}{% endgeneration %}{% endif %}{% endfor %}"
    "{{ opening if add_generation_prompt else '' }}"
)
GRANITE = (
    "{% set dated = [{'role': 'system', 'content': strftime_now('%B %d, %Y')}] %}"
    "{% for m in (messages if messages[0].role == 'system' else dated + messages) %}"
    "{{ '<|start_of_role|>' + m.role + '<|end_of_role|>' + m.content + '<|end_of_text|>\\n' }}{% endfor %}"
    "{{ '<|start_of_role|>assistant<|end_of_role|>' if add_generation_prompt else '' }}"
)


@dataclass
class Family:
    """The untrained tokenizer of a family, and what goes with it."""

    steps: Tokenizer
    first: list[AddedToken]  # they have the lowest ids
    last: list[AddedToken]  # they follow the model's vocabulary
    bos: str | None
    ends: list[str]  # of generation; the first is eos_token
    template: str
    adds_bos: bool = False


def control(names: str, *, rstrip: bool = False) -> list[AddedToken]:
    """Return a special token for each word."""
    return [AddedToken(name, special=True, normalized=False, rstrip=rstrip) for name in names.split()]


def plain(*names: str, rstrip: bool = False) -> list[AddedToken]:
    """Return added tokens that are not special."""
    return [AddedToken(name, normalized=False, rstrip=rstrip) for name in names]


def byte_level(split: pre.PreTokenizer | None, *, ignore_merges: bool = False) -> Tokenizer:
    """Return an untrained byte-level tokenizer. Without a split of its own, it has GPT-2's."""
    t = Tokenizer(models.BPE(ignore_merges=ignore_merges))
    spell = pre.ByteLevel(add_prefix_space=False, use_regex=split is None)
    t.pre_tokenizer, t.decoder = spell if split is None else pre.Sequence([split, spell]), decoders.ByteLevel()
    return t


def pieces(normalizer: normalizers.Normalizer | None, split: pre.PreTokenizer | None, *, strip: bool) -> Tokenizer:
    """Return an untrained tokenizer in the style of SentencePiece."""
    t = Tokenizer(models.BPE(unk_token="<unk>", fuse_unk=True, byte_fallback=True))
    t.normalizer, t.pre_tokenizer = normalizer, split
    steps = [decoders.Replace(SPACE, " "), decoders.ByteFallback(), decoders.Fuse()]
    t.decoder = decoders.Sequence([*steps, decoders.Strip(" ", 1, 0)] if strip else steps)
    return t


def families() -> dict[str, Family]:
    """Return the families by the name of their folder."""
    spaces = normalizers.Replace(" ", SPACE)
    metaspace = pre.Metaspace(prepend_scheme="first", split=False)
    mistral = control("<unk> <s> </s>")
    marks = mistral + control("[INST] [/INST] [TOOL_CALLS] [AVAILABLE_TOOLS] [/AVAILABLE_TOOLS]")
    roles = control("<|assistant|> <|end|> <|user|> <|system|>", rstrip=True)
    return {
        "mistral-v1": Family(
            pieces(None, metaspace, strip=True),
            mistral,
            [],
            "<s>",
            ["</s>"],
            instructions(" [INST] ", " [/INST]", " ", "first"),
            adds_bos=True,
        ),
        "mistral-v3": Family(
            pieces(None, metaspace, strip=True),
            marks,
            [],
            "<s>",
            ["</s>"],
            instructions("[INST] ", "[/INST]", " ", "last"),
            adds_bos=True,
        ),
        "tekken": Family(
            byte_level(pre.Split(Regex(TEKKEN), "isolated"), ignore_merges=True),
            marks,
            [],
            "<s>",
            ["</s>"],
            instructions("[INST]", "[/INST]", "", "last"),
            adds_bos=True,
        ),
        "gemma3": Family(
            pieces(spaces, pre.Split(" ", "merged_with_previous"), strip=False),
            control("<pad> <eos> <bos> <unk> <start_of_turn> <end_of_turn>")
            + plain("<unused0>", "\n", "\n\n", SPACE * 2, SPACE * 3, "<table>", "\t"),
            [],
            "<bos>",
            ["<eos>", "<end_of_turn>"],
            GEMMA,
            adds_bos=True,
        ),
        "phi3": Family(
            pieces(normalizers.Sequence([normalizers.Prepend(SPACE), spaces]), None, strip=True),
            control("<unk> <s>") + plain("</s>", rstrip=True),
            control("<|endoftext|>") + roles,
            "<s>",
            ["<|endoftext|>", "<|assistant|>", "<|end|>"],
            phi("\\n"),
        ),
        "phi4": Family(
            byte_level(pre.Split(Regex(PHI4), "removed", invert=True)),
            [],
            control("<|endoftext|>") + roles + plain("<|tool|>", "<|/tool|>", rstrip=True),
            "<|endoftext|>",
            ["<|endoftext|>", "<|end|>"],
            phi(""),
        ),
        "smollm3": Family(
            byte_level(pre.Split(Regex(LLAMA3), "isolated"), ignore_merges=True),
            [],
            control("<|begin_of_text|> <|end_of_text|> <|im_start|> <|im_end|>") + plain("<think>", "</think>"),
            None,
            ["<|im_end|>"],
            SMOLLM3,
        ),
        "granite": Family(
            byte_level(None),
            control("<|end_of_text|> <fim_prefix>"),
            control("<|start_of_role|> <|end_of_role|> <|tool_call|>"),
            "<|end_of_text|>",
            ["<|end_of_text|>"],
            GRANITE,
        ),
    }


def train(family: Family, texts: list[str]) -> Tokenizer:
    """Return the family's tokenizer with a vocabulary."""
    file = json.loads(family.steps.to_str())
    fallback = file["model"]["byte_fallback"]
    student = pieces(None, pre.Metaspace(), strip=True) if fallback else Tokenizer.from_str(json.dumps(file))
    tokens = [token.content for token in family.first] + (BYTES if fallback else [])
    trainer = trainers.BpeTrainer(
        vocab_size=SIZE - len(tokens) - len(family.last),
        initial_alphabet=[] if fallback else pre.ByteLevel.alphabet(),
        show_progress=False,
    )
    student.train_from_iterator(texts, trainer)
    learned = student.get_vocab()
    ranked = sorted(learned, key=learned.get)
    # As in converted SentencePiece and tiktoken files, any two tokens that spell a third merge, in the order of its id.
    merges = [(t[:i], t[i:]) for t in ranked for i in range(1, len(t)) if t[:i] in learned and t[i:] in learned]
    file["model"].update(vocab={token: i for i, token in enumerate(tokens + ranked)}, merges=merges)
    t = Tokenizer.from_str(json.dumps(file))
    t.add_tokens(family.first + family.last)
    if family.adds_bos:
        bos = (family.bos, t.token_to_id(family.bos))
        t.post_processor = processors.TemplateProcessing(single=f"{family.bos} $A", special_tokens=[bos])
    return t


def main() -> None:
    """Write the folders."""
    chats = [json.loads(line) for line in (ROOT / "examples/log.jsonl").read_text().splitlines()]
    texts = [f"{m['role']} {m['content']}" for chat in chats for m in chat["messages"]]
    for name, family in families().items():
        t, folder = train(family, texts), ROOT / "testdata/tokenizers" / name
        files = {
            "tokenizer.json": json.loads(t.to_str()),
            "tokenizer_config.json": {
                "tokenizer_class": "PreTrainedTokenizerFast",
                "add_bos_token": family.adds_bos,
                "bos_token": family.bos,
                "eos_token": family.ends[0],
                "unk_token": t.model.unk_token,
                "chat_template": family.template,
            },
            "generation_config.json": {"eos_token_id": [t.token_to_id(end) for end in family.ends]},
        }
        folder.mkdir(parents=True, exist_ok=True)
        for file, content in files.items():
            (folder / file).write_text(json.dumps(content, ensure_ascii=False, separators=(",", ":")) + "\n", "utf-8")


if __name__ == "__main__":
    main()
