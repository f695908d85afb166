// ptx.h: the parts of a PTX module that the driver needs.
#pragma once
#include <map>
#include <string>
#include <vector>

namespace ptx {

struct Entry {
  std::vector<unsigned> sizes; // of the parameters, in bytes
  int threads;                 // at most
};

struct Module {
  int version;    // as 10*major + minor
  int capability; // required compute capability, in the same form
  bool only;      // higher capabilities can't run it
  std::map<std::string, Entry> entries;
};

Module parse(const std::string &text);

} // namespace ptx
