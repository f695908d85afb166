"""Compiles CUDA from standard input to PTX on standard output with NVRTC. The argument is the target architecture.

As in generate.sh, multiplies and adds are not fused. Warnings are errors.
"""

import ctypes
import glob
import sys


def main():
    [library] = [f for p in sys.path for f in glob.glob(p + "/nvidia/*/lib/libnvrtc.so.*")]
    nvrtc = ctypes.CDLL(library)
    program = ctypes.c_void_p()

    def call(name, *args):
        result = getattr(nvrtc, name)(*args)
        if result:
            nvrtc.nvrtcGetErrorString.restype = ctypes.c_char_p
            sys.exit(f"{name}: {nvrtc.nvrtcGetErrorString(result).decode()}\n{text('nvrtcGetProgramLog')}")

    def text(name):
        size = ctypes.c_size_t()
        getattr(nvrtc, name + "Size")(program, ctypes.byref(size))
        buffer = ctypes.create_string_buffer(size.value)
        getattr(nvrtc, name)(program, buffer)
        return buffer.value.decode()

    source = sys.stdin.buffer.read()
    call("nvrtcCreateProgram", ctypes.byref(program), source, b"kernels.cu", 0, None, None)
    options = [b"--gpu-architecture=" + sys.argv[1].encode(), b"--std=c++17", b"--fmad=false", b"-I."]
    call("nvrtcCompileProgram", program, len(options), (ctypes.c_char_p * len(options))(*options))
    if log := text("nvrtcGetProgramLog").strip():
        sys.exit(log)
    print(text("nvrtcGetPTX"))


main()
