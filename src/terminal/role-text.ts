/** A node's role as tables and the console name it. A witness that is no etcd member yet is on standby. */
export function roleText({ role, witness }: { readonly role: string; readonly witness?: boolean }): string {
  if (witness !== true || role === '') return role
  return role === 'worker' ? 'standby-witness' : 'witness'
}
