// cores.cc: spreads a launch's blocks over the CPU's cores. Each core has its own copy of the kernels, because shared
// memory is emulated with static variables.
#include "cores.h"

#include "accesses.h"
#include "library.h"
#include "settings.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstring>
#include <mutex>
#include <signal.h>
#include <thread>

namespace cores {

using emulator::Kernel;
using emulator::Library;
using emulator::Place;

namespace {

struct Launch {
  const Kernel *kernel;
  Grid grid;
  int threads;
  unsigned shared;
  void **arguments;
  std::atomic<unsigned long> next{0}; // block to run
  std::mutex mutex{};
  std::string failure{}; // the first

  bool take(Place &p) {
    unsigned long i = next++;
    if (i >= grid.size()) return false;
    p = {0, threads, int(i % grid.x), int(i / grid.x % grid.y), int(i / grid.x / grid.y), int(grid.x), shared};
    return true;
  }

  void fail(const Place &p, const char *why) {
    std::lock_guard<std::mutex> lock(mutex);
    next = grid.size();
    if (failure.empty())
      failure = std::string(kernel->name) + ", block " + std::to_string(p.block_x) + " " + std::to_string(p.block_y) +
                " " + std::to_string(p.block_z) + ", thread " + std::to_string(p.thread) + ": " + why;
  }
};

const Kernel *find_in(const Library *l, const std::string &name) {
  const Kernel *k = *l->kernels;
  while (k && name != k->name) k = k->next;
  return k;
}

// While a Flush exists and is on, this thread's arithmetic takes subnormals for zero.
struct Flush {
  bool on;
  Flush(bool on) : on(on) { toggle(); }
  ~Flush() { toggle(); }

  void toggle() {
#ifdef __x86_64__
    if (on) __builtin_ia32_ldmxcsr(__builtin_ia32_stmxcsr() ^ 0x8040); // FTZ and DAZ
#else
    if (on) __builtin_aarch64_set_fpcr(__builtin_aarch64_get_fpcr() ^ 1 << 24); // FZ
#endif
  }
};

// run_blocks runs blocks until none is left, or until enough() is true after one.
template <class Enough> void run_blocks(const Library *library, Launch &launch, Enough enough) {
  const Kernel *k = find_in(library, launch.kernel->name);
  accesses::Watch watch(library);
  Flush flush(!strcmp(k->name, settings.flushing));
  for (Place p; launch.take(p);) {
    if (const char *why = library->run(k, launch.arguments, &p, settings.seed)) return launch.fail(p, why);
    if (enough()) return;
  }
}

// The other cores, which help with long launches.
class Helpers {
  std::mutex mutex;
  std::condition_variable called, left;
  Launch *launch = nullptr;
  int busy = 0;
  bool started = false;

  void help() {
    const Library *library = load_library();
    std::unique_lock<std::mutex> lock(mutex);
    for (;;) {
      called.wait(lock, [&] { return launch && launch->next < launch->grid.size(); });
      Launch &l = *launch;
      busy++;
      lock.unlock();
      run_blocks(library, l, [] { return false; });
      lock.lock();
      if (--busy == 0) left.notify_one();
    }
  }

  // Helpers block all signals except those that kernel faults raise, leaving the rest to the program's threads.
  void start() {
    sigset_t most, before;
    sigfillset(&most);
    sigdelset(&most, SIGSEGV);
    sigdelset(&most, SIGBUS);
    pthread_sigmask(SIG_SETMASK, &most, &before);
    for (unsigned i = 1; i < std::min(std::thread::hardware_concurrency(), 8u); i++)
      std::thread(&Helpers::help, this).detach();
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    started = true;
  }

public:
  void call(Launch &l) {
    std::lock_guard<std::mutex> lock(mutex);
    if (!started) start();
    launch = &l;
    called.notify_all();
  }

  void dismiss() {
    std::unique_lock<std::mutex> lock(mutex);
    launch = nullptr;
    left.wait(lock, [&] { return busy == 0; });
  }
};

const Library *first() {
  static const Library *l = load_library();
  return l;
}

} // namespace

const Kernel *find(const std::string &name) { return find_in(first(), name); }

std::string run(const Kernel *kernel, Grid grid, int threads, unsigned shared, void **arguments) {
  // The threads of helpers last as long as the process.
  static Helpers &helpers = *new Helpers;
  // Most launches are over before another core would have woken up.
  constexpr std::chrono::microseconds alone(200);
  Launch launch{kernel, grid, threads, shared, arguments};
  if (!strcmp(kernel->name, settings.cut_short)) launch.next++;
  auto start = std::chrono::steady_clock::now();
  run_blocks(first(), launch, [&] { return std::chrono::steady_clock::now() - start > alone; });
  if (launch.next < grid.size()) {
    helpers.call(launch);
    run_blocks(first(), launch, [] { return false; });
    helpers.dismiss();
  }
  return launch.failure;
}

} // namespace cores
