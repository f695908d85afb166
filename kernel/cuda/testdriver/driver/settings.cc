#include "settings.h"

#include <cstdio>
#include <cstdlib>
#include <cstring>

Settings settings;

static bool set(const char *word) {
  Settings &s = settings;
  return sscanf(word, "devices=%d", &s.devices) == 1 || sscanf(word, "version=%d", &s.version) == 1 ||
         sscanf(word, "capability=%d", &s.capability) == 1 || sscanf(word, "others=%d", &s.others) == 1 ||
         sscanf(word, "machine=%d", &s.machine) == 1 || sscanf(word, "memory=%zu", &s.memory) == 1 ||
         sscanf(word, "pinned=%zu", &s.pinned) == 1 || sscanf(word, "launch=%lu:%d", &s.launch, &s.code) == 2 ||
         sscanf(word, "seed=%u", &s.seed) == 1 || sscanf(word, "flush=%63s", s.flushing) == 1 ||
         sscanf(word, "short=%63s", s.cut_short) == 1;
}

const char *read_settings() {
  settings = Settings();
  const char *s = getenv("SHOAL_TESTDRIVER");
  while (s && *s) {
    if (!set(s)) return s;
    s += strcspn(s, " ");
    s += strspn(s, " ");
  }
  return nullptr;
}
