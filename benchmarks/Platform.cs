// The servers, the drives and the peer systems run on Linux only.
[assembly: System.Runtime.Versioning.SupportedOSPlatform("linux")]
