/* Loaded into User-Mode Linux by scripts/own-kernel. Version 6.1 keeps 2,696 bytes of a process's extended registers, and the host takes
 * them back only in full length. That is longer on processors with AMX, where no program could start. This fills the rest with zeros. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <string.h>
#include <sys/types.h>
#include <sys/uio.h>

/* Of ptrace(2), whose header declares the function in another form. */
enum { GETREGSET = 0x4204, SETREGSET = 0x4205 };

static long (*host_ptrace)(int, pid_t, void *, void *);
/* The kernel has one processor and small stacks. */
static char registers[1 << 16];
static size_t full_length;

__attribute__((constructor)) static void find_ptrace(void) { host_ptrace = dlsym(RTLD_NEXT, "ptrace"); }

long ptrace(int request, pid_t pid, void *kind, void *data) {
    if (request != SETREGSET || (long)kind != NT_X86_XSTATE) return host_ptrace(request, pid, kind, data);
    if (full_length == 0) {
        struct iovec all = {registers, sizeof registers};
        if (host_ptrace(GETREGSET, pid, kind, &all) < 0) return -1;
        full_length = all.iov_len;
        memset(registers, 0, full_length);
    }
    const struct iovec *given = data;
    if (given->iov_len >= full_length) return host_ptrace(request, pid, kind, data);
    memcpy(registers, given->iov_base, given->iov_len);
    struct iovec filled = {registers, full_length};
    return host_ptrace(request, pid, kind, &filled);
}
