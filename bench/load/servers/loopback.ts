export const HOST = "127.0.0.1";

export function loopbackUrl(port: number): string {
  return `http://${HOST}:${port}`;
}
