/*
 * capture COMMAND-LINE, for Windows: runs a command as shells do that capture its output, and prints that. Fails if the pipe is
 * still open after the command has ended: such a shell would wait for whatever the command has left running.
 */
#include <stdio.h>
#include <windows.h>

int main(int count, char **arguments) {
  if (count != 2) return fprintf(stderr, "usage: capture COMMAND-LINE\n"), 2;
  SECURITY_ATTRIBUTES inheritable = { .nLength = sizeof inheritable, .bInheritHandle = TRUE };
  HANDLE from, to, spare, self = GetCurrentProcess();
  /* The spare one is no standard handle, like those that a shell saves when it redirects. */
  if (!CreatePipe(&from, &to, &inheritable, 1 << 16) || !SetHandleInformation(from, HANDLE_FLAG_INHERIT, 0) ||
      !DuplicateHandle(self, to, self, &spare, 0, TRUE, DUPLICATE_SAME_ACCESS))
    return fprintf(stderr, "capture: no pipe, error %lu\n", GetLastError()), 2;
  STARTUPINFOA start = { .cb = sizeof start, .dwFlags = STARTF_USESTDHANDLES, .hStdOutput = to, .hStdError = to };
  PROCESS_INFORMATION child;
  if (!CreateProcessA(0, arguments[1], 0, 0, TRUE, 0, 0, 0, &start, &child))
    return fprintf(stderr, "capture: cannot run %s, error %lu\n", arguments[1], GetLastError()), 2;
  CloseHandle(to);
  CloseHandle(spare);
  DWORD code, bytes;
  WaitForSingleObject(child.hProcess, INFINITE);
  GetExitCodeProcess(child.hProcess, &code);
  for (int waits = 0; PeekNamedPipe(from, 0, 0, 0, &bytes, 0);) {
    char text[4096];
    if (bytes && ReadFile(from, text, sizeof text, &bytes, 0)) fwrite(text, 1, bytes, stdout);
    else if (++waits == 100) return fprintf(stderr, "capture: the command has ended, and its pipe is still open\n"), 1;
    else Sleep(100);
  }
  return code;
}
