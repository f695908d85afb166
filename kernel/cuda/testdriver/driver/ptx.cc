#include "ptx.h"

#include <cstdio>
#include <cstdlib>

namespace ptx {

namespace {

// after returns the position just after word, or the end of the text if word is not found.
size_t after(const std::string &text, const std::string &word, size_t from = 0) {
  size_t i = text.find(word, from);
  return i == std::string::npos ? text.size() : i + word.size();
}

// sizes reads ".param .u64 name, .param .f32 name, ...".
std::vector<unsigned> sizes(const std::string &list) {
  std::vector<unsigned> all;
  for (size_t i = 0; (i = after(list, ".param .", i)) < list.size();) all.push_back(atoi(&list[i + 1]) / 8);
  return all;
}

} // namespace

Module parse(const std::string &text) {
  Module m{};
  int major = 0, minor = 0;
  char suffix = 0;
  sscanf(&text[after(text, "\n.version ")], "%d.%d", &major, &minor);
  sscanf(&text[after(text, "\n.target sm_")], "%d%c", &m.capability, &suffix);
  m.version = 10 * major + minor, m.only = suffix == 'a';
  for (size_t i = 0; (i = after(text, ".entry ", i)) < text.size();) {
    size_t open = text.find('(', i), close = text.find(')', open), body = text.find('{', close),
        bound = after(text, ".maxntid ", close);
    m.entries[text.substr(i, open - i)] = {sizes(text.substr(open, close - open)),
                                           bound < body ? atoi(&text[bound]) : 1024};
  }
  return m;
}

} // namespace ptx
