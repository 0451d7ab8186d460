// Fence for C++: all of the client library. docs/guide/cpp.md is the tour, these headers are the
// reference.
//
// The database decides who may write. The library adds what a process must do for itself: stop
// after a refusal, act only on what is committed, count leases from before they were asked for.
//
// Of all classes:
//   - Failures are thrown as fence::Error (error.h).
//   - Any thread may call anything. Only a Transaction, a Lock and an Admission have one user.
//   - No lock that close() or stop() needs is held while a callback runs.
//   - In the child of a fork() every inherited handle throws ProgrammingError, and closing or
//     destroying it does nothing.
#ifndef FENCE_CLIENT_H
#define FENCE_CLIENT_H

#include "fence/batch.h"
#include "fence/database.h"
#include "fence/error.h"
#include "fence/executor.h"
#include "fence/invocation.h"
#include "fence/locks.h"
#include "fence/log.h"
#include "fence/owner.h"
#include "fence/retry.h"
#include "fence/router.h"
#include "fence/session.h"

#endif
