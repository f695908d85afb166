#include "accesses.h"

#include "memory.h"

#include <cstdio>
#include <signal.h>
#include <string>

namespace accesses {

namespace {

thread_local const emulator::Library *watched;
struct sigaction of_program[NSIG]; // the program's previous handlers

std::string explain(const siginfo_t *info) {
  // The CPU reports no address for a misaligned access of 16 bytes or more.
  if (info->si_code == SI_KERNEL) return "an access is not aligned to its size";
  auto address = reinterpret_cast<Address>(info->si_addr);
  std::string where = gpu_memory.describe(address) + pinned_memory.describe(address);
  if (!where.empty()) return "an access " + where;
  char hex[32];
  snprintf(hex, sizeof hex, "%#llx", address);
  return std::string("an access to address ") + hex;
}

// A fault in a running kernel fails the launch. Other faults go to the previous handler, so Go can turn them into
// panics.
void on_fault(int signal, siginfo_t *info, void *context) {
  if (watched) {
    static thread_local std::string why;
    why = explain(info);
    pthread_sigmask(SIG_SETMASK, &static_cast<ucontext_t *>(context)->uc_sigmask, nullptr);
    watched->fail(why.c_str());
  }
  const struct sigaction &before = of_program[signal];
  if (before.sa_flags & SA_SIGINFO)
    before.sa_sigaction(signal, info, context);
  else
    sigaction(signal, &before, nullptr); // the default: the access is tried again, and ends the process
}

void install() {
  struct sigaction ours = {};
  ours.sa_sigaction = on_fault;
  ours.sa_flags = SA_SIGINFO | SA_ONSTACK | SA_RESTART;
  sigfillset(&ours.sa_mask);
  for (int signal : {SIGSEGV, SIGBUS}) sigaction(signal, &ours, &of_program[signal]);
}

} // namespace

Watch::Watch(const emulator::Library *l) {
  static bool installed = (install(), true);
  (void)installed;
  watched = l;
}

Watch::~Watch() { watched = nullptr; }

} // namespace accesses
