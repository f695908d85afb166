// library.cc: loads a separate copy of kernels.so for each core, from this library's folder.
#include "library.h"

#include <cstdio>
#include <cstdlib>
#include <dlfcn.h>
#include <fcntl.h>
#include <string>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

// copy_of copies a file to an anonymous one. The copy must stay open, because the loader treats a reused path or inode
// as the same library.
static int copy_of(const std::string &path) {
  int from = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  int to = memfd_create("kernels.so", MFD_CLOEXEC);
  struct stat s;
  if (from < 0 || fstat(from, &s) || sendfile(to, from, nullptr, s.st_size) != s.st_size) {
    perror(("testdriver: " + path).c_str());
    abort();
  }
  close(from);
  return to;
}

const emulator::Library *load_library() {
  Dl_info here;
  dladdr(reinterpret_cast<void *>(load_library), &here);
  std::string self = here.dli_fname;
  int file = copy_of(self.substr(0, self.rfind('/') + 1) + "kernels.so");
  void *library = dlopen(("/proc/self/fd/" + std::to_string(file)).c_str(), RTLD_NOW | RTLD_LOCAL);
  if (!library) {
    fprintf(stderr, "testdriver: %s\n", dlerror());
    abort();
  }
  return static_cast<const emulator::Library *>(dlsym(library, "emulator_library"));
}
