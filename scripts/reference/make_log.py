"""Write examples/log.jsonl and examples/log-held.jsonl: chats that turn a line of a harbor log into JSON.

The held-out chats have ships and ports that the others never mention.
"""

import json
import random
from pathlib import Path

SHIPS = """Marigold Kestrel Aurora Tamsin Bluebell Corvus Halcyon Ondine Petrel Seabright Thistle Vigilant Wren Yarrow
Zephyr Lapwing Ardent Bramble Cygnet Dunlin Emberley Fulmar Gannet Heron"""
PORTS = "Bergen Hull Cork Gdansk Lisbon Oslo Riga Vigo Brest Kiel Malmo Tallinn Porto Antwerp Dover Aarhus"
HELD_SHIPS = "Isolde Juniper Linnet Merlin Nimbus Osprey"
HELD_PORTS = "Stavanger Ostend Calais Bilbao"
TYPES = ["trawler", "tanker", "ferry", "barge", "tug", "schooner", "freighter", "cutter"]
PHRASINGS = [
    "The {ship}, a {type} from {from} with {crew} crew, berthed at pier {pier} at {time}.",
    "At {time} the {type} {ship} from {from} tied up at pier {pier}; {crew} people were on board.",
    "Pier {pier}, {time}: {ship} ({type}, {from}), crew of {crew}.",
    "{ship} came in from {from} at {time}. She is a {type}, has {crew} crew, and lies at pier {pier}.",
]


def chat(rng: random.Random, ships: str, ports: str) -> str:
    """Return one line of JSON."""
    entry = {
        "ship": rng.choice(ships.split()),
        "type": rng.choice(TYPES),
        "from": rng.choice(ports.split()),
        "crew": rng.randint(2, 60),
        "pier": rng.randint(1, 12),
        "time": f"{rng.randint(0, 23):02}:{rng.randint(0, 59):02}",
    }
    turns = {"system": "Log to JSON.", "user": rng.choice(PHRASINGS).format(**entry), "assistant": json.dumps(entry)}
    return json.dumps({"messages": [{"role": role, "content": text} for role, text in turns.items()]}) + "\n"


def main() -> None:
    """Write both files."""
    examples = Path(__file__).parents[2] / "examples"
    train, held = random.Random(1), random.Random(2)
    (examples / "log.jsonl").write_text("".join(chat(train, SHIPS, PORTS) for _ in range(400)))
    (examples / "log-held.jsonl").write_text("".join(chat(held, HELD_SHIPS, HELD_PORTS) for _ in range(40)))


if __name__ == "__main__":
    main()
