import koffi from 'koffi'

const everyMs = 20_000

/**
 * glibc gives freed memory back to the kernel only from the top of its heap. One small allocation there would make a process
 * keep the buffers of its largest transfer for months.
 */
export function keepReturningMemory(): void {
  try {
    const trim = koffi.load(null).func('int malloc_trim(size_t kept)')
    setInterval(() => void trim(0), everyMs).unref()
  } catch {
    // Other C libraries have neither the problem nor the function.
  }
}
