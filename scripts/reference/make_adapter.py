"""Writes an adapter with random weights, as peft saves it: make_adapter.py BASE FOLDER"""

import sys

import torch
from peft import LoraConfig, get_peft_model
from transformers import AutoModelForCausalLM

if __name__ == "__main__":
    torch.manual_seed(1)
    base = AutoModelForCausalLM.from_pretrained(sys.argv[1], dtype=torch.float32)
    config = LoraConfig(r=3, lora_alpha=5, use_rslora=True, init_lora_weights=False, task_type="CAUSAL_LM")
    get_peft_model(base, config).save_pretrained(sys.argv[2])
