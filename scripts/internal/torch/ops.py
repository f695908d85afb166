"""PyTorch's equivalents of the ops in package kernel, on the default device and with the default dtype.

Each function takes a shape in the notation of kernel/kernelbench, and returns a dict of callables, one per variant.
"""

import torch
from torch.nn import functional as F
from torch.nn.attention import SDPBackend, sdpa_kernel

aten = torch.ops.aten


def sizes(shape):
    """The numbers of a shape."""
    return [int(n) for n in shape.removesuffix(" causal").split("x")]


def operands(trans, shape):
    """Returns A (m, k), B (k, n) and C (m, n), batched if the shape says so. A or B may be stored transposed."""
    count, _, size = shape.rpartition(" of ")
    count, (m, n, k) = int(count or 1), sizes(size)
    a = torch.randn(count, k, m).transpose(1, 2) if trans == "TN" else torch.randn(count, m, k)
    b = torch.randn(count, n, k).transpose(1, 2) if trans == "NT" else torch.randn(count, k, n)
    c = torch.empty(count, m, n)
    return (a, b, c) if count > 1 else (a[0], b[0], c[0])


def product(trans):
    def make(shape):
        a, b, c = operands(trans, shape)
        multiply = torch.bmm if a.dim() == 3 else torch.mm
        return {"torch": lambda: multiply(a, b, out=c)}

    return make


def gelu(shape):
    x = torch.randn(sizes(shape))
    y = torch.empty_like(x)
    return {"eager": lambda: aten.gelu.out(x, approximate="tanh", out=y)}


def gelu_backward(shape):
    x, dy = torch.randn(sizes(shape)), torch.randn(sizes(shape))
    dx = torch.empty_like(x)
    return {"eager": lambda: aten.gelu_backward.grad_input(dy, x, approximate="tanh", grad_input=dx)}


def layer_norm(shape):
    x = torch.randn(sizes(shape))
    gamma, beta = torch.randn(x.shape[1]), torch.randn(x.shape[1])
    return {"eager": lambda: torch.native_layer_norm(x, x.shape[1:], gamma, beta, 1e-5)}


def layer_norm_backward(shape):
    x, dy = torch.randn(sizes(shape)), torch.randn(sizes(shape))
    gamma, beta = torch.randn(x.shape[1]), torch.randn(x.shape[1])
    _, mean, rstd = torch.native_layer_norm(x, x.shape[1:], gamma, beta, 1e-5)
    return {"eager": lambda: aten.native_layer_norm_backward(dy, x, x.shape[1:], mean, rstd, gamma, beta, [True] * 3)}


def qkv(shape, grad):
    """Queries, keys and values (B, H, T, D), and the keyword arguments for attention."""
    b, t, h, d = sizes(shape)
    return [torch.randn(b, h, t, d, requires_grad=grad) for _ in range(3)], {"is_causal": shape.endswith("causal")}


def attention(shape):
    args, how = qkv(shape, False)

    def math():
        with sdpa_kernel(SDPBackend.MATH):
            F.scaled_dot_product_attention(*args, **how)

    return {"eager": lambda: F.scaled_dot_product_attention(*args, **how), "eager, math": math}


def attention_backward(shape):
    args, how = qkv(shape, True)
    dy = torch.randn_like(args[0])
    y = F.scaled_dot_product_attention(*args, **how)
    with sdpa_kernel(SDPBackend.MATH):
        z = F.scaled_dot_product_attention(*args, **how)
    return {"eager": lambda: torch.autograd.grad(y, args, dy, retain_graph=True),
            "eager, math": lambda: torch.autograd.grad(z, args, dy, retain_graph=True)}


def softmax(shape):
    x = torch.randn(sizes(shape))
    y = torch.empty_like(x)
    return {"eager": lambda: torch.softmax(x, -1, out=y), "eager, new": lambda: torch.softmax(x, -1)}


def softmax_backward(shape):
    """The gradient of the scores. One variant recomputes the weights from the scores; the other uses saved weights."""
    x, dp = torch.randn(sizes(shape)), torch.randn(sizes(shape))
    p, ds = torch.empty_like(x), torch.empty_like(x)

    def backward():
        aten._softmax_backward_data.out(dp, p, -1, torch.float32, grad_input=ds)

    def again():
        torch.softmax(x, -1, out=p)
        backward()

    again()
    return {"eager": again, "weights kept": backward}


def cross_entropy(shape):
    logits = torch.randn(sizes(shape), requires_grad=True)
    labels = torch.randint(logits.shape[1], (logits.shape[0],))
    return {"eager": lambda: torch.autograd.grad(F.cross_entropy(logits, labels, reduction="sum"), logits)}


def adamw(shape):
    def way(**setting):
        p = torch.randn(sizes(shape), requires_grad=True)
        p.grad = torch.randn_like(p)
        return torch.optim.AdamW([p], lr=1e-3, **setting).step

    return {"foreach": way(foreach=True), "fused": way(fused=True)}


def to_bf16(shape):
    x = torch.randn(sizes(shape))
    h = torch.empty_like(x, dtype=torch.bfloat16)
    return {"eager": lambda: h.copy_(x)}


def from_bf16(shape):
    h = torch.randn(sizes(shape)).bfloat16()
    x = torch.empty_like(h, dtype=torch.float32)
    return {"eager": lambda: x.copy_(h)}


OPS = {
    **{f"MatMul {t}": product(t) for t in ("NN", "NT", "TN")},
    "GELU": gelu, "GELUBackward": gelu_backward, "LayerNorm": layer_norm, "LayerNormBackward": layer_norm_backward,
    "Attention": attention, "AttentionBackward": attention_backward,
    "Softmax": softmax, "SoftmaxBackward": softmax_backward,
    "CrossEntropy": cross_entropy, "AdamW": adamw, "ToBF16": to_bf16, "FromBF16": from_bf16,
}
