// cublas.cc: a libcublas.so.12 for the test driver, with the functions that kernel/cuda calls. The real library queues
// its work; this one drains the stream and then computes immediately.
#include <cstdint>
#include <cstring>
#include <dlfcn.h>

#define API extern "C" __attribute__((visibility("default"))) int

namespace {

enum { SUCCESS = 0, NOT_INITIALIZED = 1, INVALID_VALUE = 7, EXECUTION_FAILED = 13, NOT_SUPPORTED = 15 };
enum { FLOAT32 = 0, BFLOAT16 = 14, SUMS_IN_FLOAT32 = 68 };

struct Handle {
  void *stream;
  int (*finish)(void *stream);
};

float at(const uint16_t *x, long i) {
  uint32_t u = uint32_t(x[i]) << 16;
  float f;
  memcpy(&f, &u, 4);
  return f;
}

} // namespace

API cublasCreate_v2(Handle **h) {
  void *driver = dlopen("libcuda.so.1", RTLD_NOW | RTLD_NOLOAD);
  void *finish = driver ? dlsym(driver, "cuStreamSynchronize") : nullptr;
  if (!finish) return NOT_INITIALIZED;
  *h = new Handle{nullptr, reinterpret_cast<int (*)(void *)>(finish)};
  return SUCCESS;
}

API cublasDestroy_v2(Handle *h) { return delete h, SUCCESS; }

API cublasGetVersion_v2(Handle *, int *version) { return *version = 120103, SUCCESS; }

API cublasSetStream_v2(Handle *h, void *stream) { return h->stream = stream, SUCCESS; }

// Element (i, j) of a matrix is x[i + j * rows], where rows is the leading dimension.
API cublasGemmEx(Handle *h, int turn_a, int turn_b, int m, int n, int k, const float *alpha,
                 const uint16_t *a, int type_a, int rows_a, const uint16_t *b, int type_b, int rows_b,
                 const float *beta, float *c, int type_c, int rows_c, int sums, int) {
  if (type_a != BFLOAT16 || type_b != BFLOAT16 || type_c != FLOAT32 || sums != SUMS_IN_FLOAT32) return NOT_SUPPORTED;
  if (m < 0 || n < 0 || k < 0 || rows_a < (turn_a ? k : m) || rows_b < (turn_b ? n : k) || rows_c < m)
    return INVALID_VALUE;
  if (h->finish(h->stream)) return EXECUTION_FAILED;
  for (long j = 0; j < n; j++)
    for (long i = 0; i < m; i++) {
      float sum = 0;
      for (long l = 0; l < k; l++)
        sum += at(a, turn_a ? l + i * rows_a : i + l * rows_a) * at(b, turn_b ? j + l * rows_b : l + j * rows_b);
      float &to = c[i + j * rows_c];
      to = *alpha * sum + (*beta ? *beta * to : 0);
    }
  return SUCCESS;
}
