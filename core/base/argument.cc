#include "core/base/argument.h"

namespace fence {
namespace reasons {

const Reason bad_namespace = {Code::out_of_range, "namespace %f",
                              "pass UTF-8 text of 1 to 255 bytes without NUL"};
const Reason bad_key = {Code::out_of_range, "key %f",
                        "pass UTF-8 text of 1 to 1024 bytes without NUL"};
const Reason bad_epoch = {
    Code::out_of_range, "epoch must be an integer from 0 to 9223372036854775807",
    "pass an integer from 0 to 9223372036854775807, as a number or as decimal text"};
const Reason bad_writer = {Code::out_of_range, "writer is not a valid UUID",
                           "pass the writer that fence_acquire returned, or a random UUID "
                           "generated once per process start, as text"};
const Reason no_claimant = {Code::out_of_range, "epoch is NULL and writer is not a valid UUID",
                            "pass the epoch and writer of your claim, or set the namespace to mode "
                            "unfenced or optional to write without them"};
const Reason bad_idx = {
    Code::out_of_range, "idx must be an integer from 0 to 9223372036854775807",
    "pass an integer from 0 to 9223372036854775807, as a number or as decimal text"};
const Reason bad_payload = {Code::out_of_range, "payload is not binary data or text",
                            "pass binary data or text, which may be empty but not NULL"};
const Reason bad_expected_last = {
    Code::out_of_range, "expected_last must be an integer from -1 to 9223372036854775807",
    "pass the expected last idx, -1 for an empty log, or NULL to skip the check"};
const Reason bad_range = {
    Code::out_of_range,
    "from_idx, to_idx and max must each be an integer from 0 to 9223372036854775807",
    "pass an integer from 0 to 9223372036854775807, or NULL for the default"};
const Reason bad_max = {Code::out_of_range, "max must be an integer from 0 to 9223372036854775807",
                        "pass an integer from 0 to 9223372036854775807, or NULL for the default"};
// A duplicate key could mean "the higher epoch" or "in this order", so it is refused.
const Reason repeated_claim = {Code::out_of_range, "duplicate key in element %n of claims",
                               "list each key only once"};
const Reason bad_idxs = {Code::out_of_range, "element %n of idxs is not a valid idx",
                         "pass an array of integers from 0 to 9223372036854775807"};
const Reason bad_array = {Code::out_of_range, "idxs or payloads is not a one-dimensional array",
                          "pass two one-dimensional arrays of the same length"};
const Reason bad_payloads = {Code::out_of_range, "element %n of payloads is NULL",
                             "pass binary data, which may be empty but not NULL"};
const Reason bad_timeout = {Code::out_of_range,
                            "timeout_ms must be an integer from 0 to 9223372036854775807",
                            "pass the longest time to wait in milliseconds, or 0 for no wait"};
const Reason bad_frames = {Code::out_of_range, "payload %n is truncated",
                           "build payloads with fence_blobs, or prefix each payload with its "
                           "length as 4 big-endian bytes"};
const Reason repeated_idx = {Code::out_of_range, "duplicate idx %n in batch",
                             "list each idx only once"};
const Reason different_lengths = {Code::out_of_range, "idxs and payloads have different lengths",
                                  "pass one payload for each idx"};
const Reason setting_unknown = {Code::out_of_range, "unrecognized setting",
                                "use a setting listed in docs/reference/settings.md"};
const Reason setting_out_of_range = {Code::out_of_range, "setting %f",
                                     "pass a value in that range"};
const Reason bad_through = {Code::out_of_range,
                            "through_idx must be an integer from 0 to 9223372036854775807",
                            "pass the highest idx to trim, from 0 to 9223372036854775807"};
const Reason bad_value_name = {Code::out_of_range, "value name %f",
                               "pass UTF-8 text of 1 to 255 bytes without NUL"};
const Reason bad_value = {
    Code::out_of_range, "value is not binary data or text",
    "pass binary data or text, which may be empty, or call fenced_remove to remove the value"};
const Reason bad_staged_namespace = {Code::out_of_range, "staged_namespace %f",
                                     "pass UTF-8 text of 1 to 255 bytes without NUL"};
const Reason bad_staged_key = {Code::out_of_range, "staged_key %f",
                               "pass UTF-8 text of 1 to 1024 bytes without NUL"};
const Reason bad_published_last = {
    Code::out_of_range, "expected_last must be an integer from 0 to 9223372036854775807",
    "pass the last idx of the staged log, which must start at idx 1"};
const Reason same_key = {Code::out_of_range, "cannot publish a key to itself",
                         "stage the log under a different key, then publish it"};
const Reason bad_prefix = {Code::out_of_range, "prefix %f",
                           "pass UTF-8 text of at most 1024 bytes without NUL"};
const Reason bad_after = {
    Code::out_of_range, "argument \"after\" %f",
    "pass the last key of the previous result, or NULL to start at the first key"};
const Reason bad_mode = {Code::out_of_range, "unrecognized namespace mode",
                         "pass 'required', 'unfenced' or 'optional'"};
const Reason bad_identical_repeat = {Code::out_of_range, "identical_repeat is not a boolean",
                                     "pass true or false (1 or 0 on SQLite)"};
const Reason bad_age = {
    Code::out_of_range, "older_than_ms must be an integer from 0 to 9223372036854775807",
    "pass the minimum time since deletion in milliseconds, or 0 to purge all deleted keys"};
const Reason bad_key_column = {
    Code::out_of_range, "key column %n %f",
    "pass a non-NULL integer or UTF-8 text without NUL (on PostgreSQL also a uuid or boolean)"};
const Reason bad_composite_key = {
    Code::out_of_range, "composite key %f",
    "keep the key between 1 and 1024 bytes, counting the slashes between columns and the "
    "backslashes that escape characters in them"};
const Reason no_key_column = {Code::out_of_range, "key has no columns",
                              "pass one or more key columns, in order"};
const Reason bad_key_array = {
    Code::out_of_range, "array of key columns is NULL or has more than one dimension",
    "pass a one-dimensional array, or each column as a separate argument"};

const Reason bad_space = {Code::out_of_range, "shard space name %f",
                          "pass UTF-8 text of 1 to 255 bytes without NUL"};
const Reason bad_shards = {Code::out_of_range, "shards must be an integer from 1 to 16384",
                           "pass the number of shards, which cannot be changed later"};
const Reason bad_shard_count = {Code::out_of_range,
                                "shards must be an integer from 1 to 2147483647",
                                "pass the fleet's number of shards"};
const Reason bad_lease_ms = {Code::out_of_range, "lease_ms must be an integer from 100 to 86400000",
                             "pass the lease duration in milliseconds"};
const Reason bad_revoke_ms = {Code::out_of_range, "revoke_ms must be an integer from 0 to 3600000",
                              "pass the time for releasing a recalled shard in milliseconds"};
const Reason bad_executor = {Code::out_of_range, "executor is not a valid UUID",
                             "pass a new random UUID for each executor lease"};
const Reason bad_address = {Code::out_of_range, "address %f",
                            "pass UTF-8 text of 1 to 255 bytes without NUL"};
const Reason bad_shard_number = {Code::out_of_range, "shard must be an integer from 0 to 16383",
                                 "pass a shard number, which starts at 0"};
const Reason bad_shard = {Code::out_of_range,
                          "shard number is out of range for a shard space with %n shards",
                          "pass a shard number that is at least 0 and less than %n"};

const Reason bad_scope = {Code::out_of_range, "scope %f",
                          "pass UTF-8 text of 1 to 255 bytes without NUL (for rows of a protected "
                          "table, the table's namespace)"};
const Reason bad_holder = {Code::out_of_range, "holder is not a valid UUID",
                           "pass a random UUID generated once per process start, as text"};
const Reason bad_delegation_ms = {Code::out_of_range,
                                  "lease_ms must be an integer from 100 to 300000",
                                  "pass the lease duration in milliseconds"};
const Reason bad_wait_ms = {Code::out_of_range, "wait_ms must be an integer from 0 to 30000",
                            "pass the longest time to wait in milliseconds, or 0 for no wait"};
const Reason bad_request_id = {
    Code::out_of_range, "request_id %f",
    "pass text of 1 to 255 bytes that is unique to this request, or NULL"};
const Reason bad_node = {Code::out_of_range, "node name %f",
                         "pass UTF-8 text of 1 to 255 bytes without NUL"};
const Reason bad_membership_epoch = {
    Code::out_of_range, "membership epoch must be an integer from 1 to 9223372036854775807",
    "pass an integer from 1 to 9223372036854775807"};
const Reason bad_digest = {
    Code::out_of_range, "digest %f",
    "pass the digest that membership_current() returns on another home, or NULL to skip the check"};
const Reason bad_home_name = {Code::out_of_range, "home name %f",
                              "pass UTF-8 text of 1 to 255 bytes without NUL"};
const Reason bad_effects = {Code::out_of_range, "unrecognized value for effects",
                            "pass 'database' or 'external'"};

const char* const not_a_key_column = "has a type that is not supported in keys";

}  // namespace reasons
}  // namespace fence
