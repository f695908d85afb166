// switch.cc: a switch pushes the callee-saved registers and pops those on the other stack. On a new stack they hold f
// and its argument, and the switch returns to start_stack, which calls f.
#include "switch.h"

extern "C" void start_stack();

#if defined(__x86_64__)

asm(R"(
.text
.hidden switch_stack, start_stack
.globl switch_stack, start_stack
switch_stack:
  pushq %rbp
  pushq %rbx
  pushq %r12
  pushq %r13
  pushq %r14
  pushq %r15
  movq %rsp, (%rdi)
  movq %rsi, %rsp
  popq %r15
  popq %r14
  popq %r13
  popq %r12
  popq %rbx
  popq %rbp
  ret
start_stack:
  movl %ebp, %edi
  call *%rbx
)");

void *emulator::new_stack(char *top, void (*f)(int), int argument) {
  void **s = reinterpret_cast<void **>(top) - 9; // start_stack begins 7 words higher, at a multiple of 16 as well
  s[4] = reinterpret_cast<void *>(f);
  s[5] = reinterpret_cast<void *>(static_cast<long>(argument));
  s[6] = reinterpret_cast<void *>(start_stack);
  return s;
}

#elif defined(__aarch64__)

asm(R"(
.text
.hidden switch_stack, start_stack
.globl switch_stack, start_stack
switch_stack:
  stp x19, x20, [sp, #-160]!
  stp x21, x22, [sp, #16]
  stp x23, x24, [sp, #32]
  stp x25, x26, [sp, #48]
  stp x27, x28, [sp, #64]
  stp x29, x30, [sp, #80]
  stp d8, d9, [sp, #96]
  stp d10, d11, [sp, #112]
  stp d12, d13, [sp, #128]
  stp d14, d15, [sp, #144]
  mov x9, sp
  str x9, [x0]
  mov sp, x1
  ldp x21, x22, [sp, #16]
  ldp x23, x24, [sp, #32]
  ldp x25, x26, [sp, #48]
  ldp x27, x28, [sp, #64]
  ldp x29, x30, [sp, #80]
  ldp d8, d9, [sp, #96]
  ldp d10, d11, [sp, #112]
  ldp d12, d13, [sp, #128]
  ldp d14, d15, [sp, #144]
  ldp x19, x20, [sp], #160
  ret
start_stack:
  mov w0, w20
  blr x19
)");

void *emulator::new_stack(char *top, void (*f)(int), int argument) {
  void **s = reinterpret_cast<void **>(top) - 20;
  s[0] = reinterpret_cast<void *>(f);
  s[1] = reinterpret_cast<void *>(static_cast<long>(argument));
  s[11] = reinterpret_cast<void *>(start_stack);
  return s;
}

#else
#error "switch_stack isn't written for this processor"
#endif
