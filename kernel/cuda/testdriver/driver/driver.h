// driver.h: what the functions of the driver have in common.
#pragma once
#include "streams.h"

#include <string>

#define API extern "C" __attribute__((visibility("default"))) Result

enum Result : int {
  SUCCESS = 0,
  INVALID_VALUE = 1,
  OUT_OF_MEMORY = 2,
  NOT_INITIALIZED = 3,
  NO_DEVICE = 100,
  INVALID_DEVICE = 101,
  INVALID_CONTEXT = 201,
  INVALID_PTX = 218,
  UNSUPPORTED_PTX_VERSION = 222,
  INVALID_HANDLE = 400,
  NOT_FOUND = 500,
  ILLEGAL_ADDRESS = 700,
  LAUNCH_OUT_OF_RESOURCES = 701,
  CONTEXT_IS_DESTROYED = 709,
  LAUNCH_FAILED = 719,
  UNKNOWN = 999,
};

// A process's state on a GPU.
struct Context {
  int retained = 0;
  int capability = 0;
  unsigned long launches = 0;
  Result broken = SUCCESS; // the result of every call after a failure
};

// context is the current context of this OS thread.
extern thread_local Context *context;

// usable returns an error unless the current context can be used.
Result usable();
#define REQUIRE_CONTEXT \
  if (Result r = usable()) return r

// complain prints the cause to stderr, because the caller only gets an error code.
Result complain(Result, const std::string &why);

// fail breaks the context permanently and prints the cause.
void fail(Context *, Result, const std::string &why);
