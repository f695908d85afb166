// modules.cc: the driver's functions for kernels. The PTX supplies only their names and signatures; the code that runs
// was compiled for the CPU.
#include "cores.h"
#include "driver.h"
#include "ptx.h"
#include "settings.h"

#include <atomic>
#include <cstdio>
#include <cstring>

using streams::Stream;

struct Function {
  const emulator::Kernel *kernel;
  unsigned most_shared = 48 << 10; // bytes that launches may add
  std::atomic<int> queued = 0; // launches
};
using Functions = std::map<std::string, Function>;

// check looks up the module's kernels. It returns an error message if this GPU can't use the module.
static std::string check(const ptx::Module &m, Functions &functions) {
  if (m.capability > context->capability || (m.only && m.capability != context->capability))
    return "the PTX is for another compute capability";
  for (auto &[name, entry] : m.entries) {
    const emulator::Kernel *k = cores::find(name);
    if (!k || entry.threads != k->threads || entry.sizes != std::vector<unsigned>(k->sizes, k->sizes + k->arguments))
      return name + " differs between the PTX and kernels/*.cu: run generate.sh";
    functions[name].kernel = k;
  }
  return "";
}

// write_log copies text to the error log buffer, if the options include one.
static void write_log(const std::string &text, unsigned n, const int *options, void **values) {
  constexpr int buffer = 5, size = 6; // CU_JIT_ERROR_LOG_BUFFER and its size
  char *to = nullptr;
  size_t room = 0;
  for (unsigned i = 0; i < n; i++) {
    if (options[i] == buffer) to = static_cast<char *>(values[i]);
    if (options[i] == size) room = reinterpret_cast<size_t>(values[i]);
  }
  if (to) snprintf(to, room, "%s", text.c_str());
}

API cuModuleLoadDataEx(Functions **module, const char *text, unsigned n, int *options, void **values) {
  REQUIRE_CONTEXT;
  ptx::Module m = ptx::parse(text);
  // CUDA 11.x brought PTX 7.x, and 12.x 8.x.
  if (m.version > (settings.version / 1000 - 4) * 10 + settings.version % 1000 / 10) return UNSUPPORTED_PTX_VERSION;
  *module = new Functions;
  std::string wrong = check(m, **module);
  if (wrong.empty()) return SUCCESS;
  write_log(wrong, n, options, values);
  return complain(INVALID_PTX, wrong);
}

API cuModuleUnload(Functions *m) {
  REQUIRE_CONTEXT;
  for (auto &[name, f] : *m)
    if (f.queued) return complain(INVALID_VALUE, "a module is unloaded while its kernel " + name + " is queued");
  return delete m, SUCCESS;
}

API cuModuleGetFunction(Function **f, Functions *m, const char *name) {
  REQUIRE_CONTEXT;
  auto i = m->find(name);
  if (i == m->end()) return NOT_FOUND;
  return *f = &i->second, SUCCESS;
}

// Arguments is a copy of a launch's arguments, because the caller may change the originals right away.
struct Arguments {
  static constexpr int most = 32;
  unsigned long long values[most];

  Arguments(const emulator::Kernel *k, void **from) {
    for (int i = 0; i < k->arguments; i++) memcpy(&values[i], from[i], k->sizes[i]);
  }
};

API cuFuncSetAttribute(Function *f, int attribute, int value) {
  REQUIRE_CONTEXT;
  // CU_FUNC_ATTRIBUTE_MAX_DYNAMIC_SHARED_SIZE_BYTES, and its limit for compute capability 9.0.
  constexpr int most_shared = 8, limit = 227 << 10;
  if (attribute != most_shared || value > limit) return INVALID_VALUE;
  return f->most_shared = value, SUCCESS;
}

static void run(Context *c, const emulator::Kernel *k, cores::Grid grid, int threads, unsigned shared, Arguments &a) {
  if (++c->launches == settings.launch) c->broken = Result(settings.code);
  if (c->broken) return;
  void *pointers[Arguments::most];
  for (int i = 0; i < k->arguments; i++) pointers[i] = &a.values[i];
  std::string wrong = cores::run(k, grid, threads, shared, pointers);
  if (!wrong.empty()) fail(c, LAUNCH_FAILED, wrong);
}

API cuLaunchKernel(Function *f, unsigned x, unsigned y, unsigned z, unsigned threads, unsigned threads_y,
                   unsigned threads_z, unsigned shared, Stream *s, void **arguments, void **extra) {
  REQUIRE_CONTEXT;
  const emulator::Kernel *k = f->kernel;
  cores::Grid grid{x, y, z};
  if (!grid.size() || x > 0x7fffffff || y > 65535 || z > 65535 || threads_y != 1 || threads_z != 1 ||
      shared > f->most_shared || extra)
    return complain(INVALID_VALUE, std::string(k->name) + ": invalid launch configuration");
  if (threads == 0 || int(threads) > k->threads)
    return complain(LAUNCH_OUT_OF_RESOURCES, std::string(k->name) + ": invalid number of threads");
  f->queued++;
  return streams::enqueue(s, [=, c = context, a = Arguments(k, arguments)]() mutable {
    run(c, k, grid, threads, shared, a);
    f->queued--;
  });
}
