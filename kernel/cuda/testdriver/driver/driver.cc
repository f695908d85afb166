// driver.cc: devices and contexts of a libcuda.so.1 for machines without a GPU. It has the functions that kernel/cuda
// calls. Where the real driver's behaviour is undefined, this one fails or picks the worst case.
#include "driver.h"

#include "memory.h"
#include "settings.h"

#include <cstdio>
#include <cstring>
#include <map>

thread_local Context *context;

static bool initialized;
static Context contexts[8]; // by device

static bool exists(int device) { return device >= 0 && device < settings.devices; }

static int capability(int device) { return device ? settings.others : settings.capability; }

Result complain(Result r, const std::string &why) {
  fprintf(stderr, "testdriver: %s\n", why.c_str());
  return r;
}

void fail(Context *c, Result r, const std::string &why) {
  if (c->broken == SUCCESS) c->broken = complain(r, why);
}

Result usable() {
  if (!initialized) return NOT_INITIALIZED;
  if (!context) return INVALID_CONTEXT;
  if (!context->retained) return CONTEXT_IS_DESTROYED;
  return context->broken;
}

API cuInit(unsigned) {
  if (const char *word = read_settings())
    return complain(INVALID_VALUE, std::string("SHOAL_TESTDRIVER: not understood: ") + word);
  initialized = settings.devices > 0;
  return initialized ? SUCCESS : NO_DEVICE;
}

API cuDriverGetVersion(int *version) { return *version = settings.version, SUCCESS; }

API cuDeviceGetCount(int *n) { return *n = settings.devices, initialized ? SUCCESS : NOT_INITIALIZED; }

API cuDeviceGet(int *device, int i) {
  if (!initialized) return NOT_INITIALIZED;
  return *device = i, exists(i) ? SUCCESS : INVALID_DEVICE;
}

API cuDeviceGetName(char *name, int n, int) { return snprintf(name, n, "test driver"), SUCCESS; }

API cuDeviceTotalMem_v2(size_t *bytes, int) { return *bytes = settings.memory, SUCCESS; }

API cuDeviceGetUuid_v2(char *id, int device) {
  if (!exists(device)) return INVALID_DEVICE;
  memset(id, 0, 16);
  return id[0] = settings.machine, id[15] = device, SUCCESS;
}

API cuDeviceGetAttribute(int *value, int attribute, int device) {
  // By CUdevice_attribute.
  const std::map<int, int> values = {
      {16, 2},       // multiprocessors
      {75, capability(device) / 10},
      {76, capability(device) % 10},
  };
  auto i = values.find(attribute);
  if (!exists(device) || i == values.end())
    return complain(INVALID_VALUE, "no device attribute " + std::to_string(attribute));
  return *value = i->second, SUCCESS;
}

API cuDevicePrimaryCtxRetain(Context **c, int device) {
  if (!initialized || !exists(device)) return INVALID_DEVICE;
  *c = &contexts[device];
  if ((*c)->retained++ == 0) **c = Context{1, capability(device)};
  return (*c)->broken;
}

// The last release frees everything in the context. Here devices share one memory, which stays until all are released.
API cuDevicePrimaryCtxRelease_v2(int device) {
  if (!exists(device) || !contexts[device].retained) return INVALID_CONTEXT;
  contexts[device].retained--;
  for (Context &c : contexts)
    if (c.retained) return SUCCESS;
  streams::forget();
  gpu_memory.release_all();
  pinned_memory.release_all();
  return SUCCESS;
}

API cuCtxSetCurrent(Context *c) { return context = c, SUCCESS; }

API cuGetErrorName(Result r, const char **name) {
  static const std::map<Result, const char *> names = {
      {SUCCESS, "CUDA_SUCCESS"},
      {INVALID_VALUE, "CUDA_ERROR_INVALID_VALUE"},
      {OUT_OF_MEMORY, "CUDA_ERROR_OUT_OF_MEMORY"},
      {NOT_INITIALIZED, "CUDA_ERROR_NOT_INITIALIZED"},
      {NO_DEVICE, "CUDA_ERROR_NO_DEVICE"},
      {INVALID_DEVICE, "CUDA_ERROR_INVALID_DEVICE"},
      {INVALID_CONTEXT, "CUDA_ERROR_INVALID_CONTEXT"},
      {INVALID_PTX, "CUDA_ERROR_INVALID_PTX"},
      {UNSUPPORTED_PTX_VERSION, "CUDA_ERROR_UNSUPPORTED_PTX_VERSION"},
      {INVALID_HANDLE, "CUDA_ERROR_INVALID_HANDLE"},
      {NOT_FOUND, "CUDA_ERROR_NOT_FOUND"},
      {ILLEGAL_ADDRESS, "CUDA_ERROR_ILLEGAL_ADDRESS"},
      {LAUNCH_OUT_OF_RESOURCES, "CUDA_ERROR_LAUNCH_OUT_OF_RESOURCES"},
      {CONTEXT_IS_DESTROYED, "CUDA_ERROR_CONTEXT_IS_DESTROYED"},
      {LAUNCH_FAILED, "CUDA_ERROR_LAUNCH_FAILED"},
      {UNKNOWN, "CUDA_ERROR_UNKNOWN"},
  };
  auto i = names.find(r);
  if (i == names.end()) return INVALID_VALUE;
  return *name = i->second, SUCCESS;
}
