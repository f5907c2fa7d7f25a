# Test filters that scripts/check and scripts/test share.
unit='^(Configuration|EventLoop|ExactText|HTTPServer|JSON|JSONRPC|Supervisor|SupervisorClient|TLS|Terminal)Tests\.'
# Simulations compute for many seconds on one thread, so scripts/check leaves them to scripts/test.
simulated='^(GossipTests\.|SupervisorTests\.(BacklogWindow|ParkedJobs|PlacementHistory|QueueOrder|TransferHistory)Tests/)'
