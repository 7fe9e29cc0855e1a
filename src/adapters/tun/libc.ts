import koffi from 'koffi'
import { nativeBytes } from './native-bytes.ts'

/** System calls, in the terms of their manual pages. Pointers are numbers; see `nativeBytes`. */
interface Libc {
  /** `argument`: a pointer or a value, as the request demands. */
  readonly ioctl: (descriptor: number, request: number, argument: number) => number
  readonly read: (descriptor: number, to: number, size: number) => number
  readonly write: (descriptor: number, from: number, size: number) => number
  readonly flock: (descriptor: number, operation: number) => number
  readonly socket: (family: number, type: number, protocol: number) => number
  readonly bind: (descriptor: number, address: number, size: number) => number
  readonly getsockname: (descriptor: number, address: number, size: number) => number
  readonly setsockopt: (
    descriptor: number,
    level: number,
    name: number,
    value: number,
    size: number,
  ) => number
  readonly sendmsg: (descriptor: number, message: number, flags: number) => number
  readonly recvmsg: (descriptor: number, message: number, flags: number) => number
  readonly mmap: (
    address: number,
    size: number,
    protection: number,
    flags: number,
    descriptor: number,
    offset: number,
  ) => number
  /** 0: there is none. */
  readonly indexOfDevice: (name: string) => number
  /** Empty: there is none. */
  readonly nameOfDevice: (index: number) => string
}

let loaded: Libc | undefined

/** Loaded at first use: a machine without an overlay needs no native code. */
export function libc(): Libc {
  loaded ??= load()
  return loaded
}

function load(): Libc {
  const library = koffi.load(null)
  const nameOfDevice = library.func('char *if_indextoname(unsigned int index, _Out_ char *name)')
  return {
    ioctl: library.func('int ioctl(int descriptor, unsigned long request, uintptr_t argument)'),
    read: library.func('intptr_t read(int descriptor, uintptr_t to, size_t size)'),
    write: library.func('intptr_t write(int descriptor, uintptr_t from, size_t size)'),
    flock: library.func('int flock(int descriptor, int operation)'),
    socket: library.func('int socket(int family, int type, int protocol)'),
    bind: library.func('int bind(int descriptor, uintptr_t address, uint32_t size)'),
    getsockname: library.func('int getsockname(int descriptor, uintptr_t address, uintptr_t size)'),
    setsockopt: library.func(
      'int setsockopt(int descriptor, int level, int name, uintptr_t value, uint32_t size)',
    ),
    sendmsg: library.func('intptr_t sendmsg(int descriptor, uintptr_t message, int flags)'),
    recvmsg: library.func('intptr_t recvmsg(int descriptor, uintptr_t message, int flags)'),
    mmap: library.func(
      'intptr_t mmap(uintptr_t address, size_t size, int protection, int flags, int descriptor, int64_t offset)',
    ),
    indexOfDevice: library.func('unsigned int if_nametoindex(const char *name)'),
    nameOfDevice: (index) => (nameOfDevice(index, Buffer.alloc(256)) as string | null) ?? '',
  }
}

/** The errno of the last call that failed. */
export function lastError(): number {
  return koffi.errno()
}

/** Its name, for example `EPERM`. */
export function errnoName(errno: number): string {
  return Object.entries(koffi.os.errno).find(([, value]) => value === errno)?.[0] ?? `errno ${errno}`
}

/** Whether a call that failed would only have had to wait. */
export function isRetry(errno: number): boolean {
  return errno === koffi.os.errno['EAGAIN'] || errno === koffi.os.errno['EINTR']
}

/** Sets a socket option that is an integer. False if the kernel refuses. */
export function setOption(descriptor: number, level: number, name: number, value: number): boolean {
  const memory = nativeBytes(4)
  memory.bytes.writeInt32LE(value)
  return libc().setsockopt(descriptor, level, name, memory.address, 4) === 0
}
