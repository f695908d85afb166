// switch.h: several stacks on one OS thread.
#pragma once

namespace emulator {

// switch_stack saves the current stack in *from and resumes the stack `to`.
extern "C" void switch_stack(void **from, void *to);

// new_stack prepares the memory below `top`, a multiple of 16, to run f(argument), which must not return.
void *new_stack(char *top, void (*f)(int), int argument);

} // namespace emulator
