/** What `read` returns, or `otherwise` if it throws. */
export function orElse<T, Other>(read: () => T, otherwise: Other): T | Other {
  try {
    return read()
  } catch {
    return otherwise
  }
}
