// marks: quick
#include "core/base/refusal.h"

#include <gtest/gtest.h>

#include <cstring>
#include <string>

#include "core/base/argument.h"
#include "core/oplog/append.h"
#include "core/oplog/publish.h"
#include "core/protect/protection.h"
#include "core/shard/shard.h"
#include "core/state/mode.h"
#include "core/state/ownership.h"

namespace fence::test {
namespace {

// The contract's table of codes, written out a second time.
constexpr struct {
  int number;
  const char* sqlstate;
  const char* name;
  bool dooms;
} promised_codes[] = {
    {1, "ZF001", "stale_epoch", true},
    {2, "ZF002", "other_writer", true},
    {3, "ZF003", "no_record", true},
    {4, "ZF004", "ahead_of_record", true},
    {5, "ZF005", "not_asserted", false},
    {6, "ZF006", "cannot_prepare", false},
    {7, "ZF007", "lineage_changed", true},
    {8, "ZF008", "delegation_lost", true},
    {9, "ZF009", "transaction_refused", false},
    {10, "ZF010", "out_of_range", false},
    {11, "ZF011", "capacity", false},
    {12, "ZF012", "configuration", false},
    {13, "ZF013", "index_conflict", false},
    {14, "ZF014", "not_home", false},
    {15, "ZF015", "membership_epoch", false},
    {16, "ZF016", "contended", false},
    {17, "ZF017", "quarantined", false},
    {18, "ZF018", "unknown_member", false},
    {19, "ZF019", "corrupt", false},
    {20, "ZF020", "guard_broken", true},
    {21, "ZF021", "lease_not_found", false},
};

TEST(Code, has_the_promised_sqlstate_and_name_and_dooms_as_promised) {
  for (const auto& promised : promised_codes) {
    const CodeRule& rule = rule_of(static_cast<Code>(promised.number));
    EXPECT_EQ(static_cast<int>(rule.code), promised.number);
    EXPECT_STREQ(rule.sqlstate, promised.sqlstate);
    EXPECT_STREQ(rule.name, promised.name);
    EXPECT_EQ(rule.dooms, promised.dooms) << promised.sqlstate;
  }
}

TEST(Refusal, of_a_shard_or_a_delegation_concerns_more_than_its_key) {
  Refusal of_key, of_shard, of_delegation;
  of_shard.space = "s";
  of_delegation.of_delegation = true;
  EXPECT_TRUE(of_key.concerns_only_its_key());
  EXPECT_FALSE(of_shard.concerns_only_its_key());
  EXPECT_FALSE(of_delegation.concerns_only_its_key());
}

WriterHash writer(unsigned char first) {
  WriterHash hash = {};
  for (size_t i = 0; i < sizeof hash.bytes; ++i) {
    hash.bytes[i] = static_cast<unsigned char>(first + i);
  }
  return hash;
}

template <typename Render>
std::string rendered(const Refusal& refusal, Render render) {
  char buffer[message_capacity];
  TextSink sink(buffer, sizeof buffer);
  render(refusal, &sink);
  EXPECT_TRUE(sink.whole());
  return {buffer, sink.size()};
}

std::string message(const Refusal& refusal) { return rendered(refusal, render_message); }
std::string doomed(const Refusal& refusal) { return rendered(refusal, render_doomed_message); }

// Asserted 7 by a1a2a3a4…, stored 8 by 01020304…, number 42.
Refusal sample(const Reason& reason) {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.ns = "n";
  refusal.key = "k";
  refusal.asserted_epoch = int64_t{7};
  refusal.stored_epoch = int64_t{8};
  refusal.asserted_writer = writer(0xa1);
  refusal.stored_writer = writer(0x01);
  refusal.number = 42;
  refusal.fault = "is empty";
  return refusal;
}

constexpr const char* sample_detail_rest =
    R"("namespace":"n","key":"k","asserted_epoch":"7","stored_epoch":"8",)"
    R"("asserted_writer":"a1a2a3a4","stored_writer":"01020304","already_stored":null,)"
    R"("deleted":null})";

struct Saying {
  const Reason* reason;
  const char* head;  // code and name
  const char* text;
  const char* hint;
};

// What users read, word for word: programs and runbooks quote it.
const Saying ownership_sayings[] = {
    {&reasons::stale_claim, "ZF001 stale_epoch",
     "cannot claim key \"n/k\" at epoch 7 because it is already owned at epoch 8 (writer 01020304)",
     "stop work on the key, or claim an epoch above 8 to take it over"},
    {&reasons::claim_below_floor, "ZF001 stale_epoch",
     "cannot claim key \"n/k\" at epoch 7 because it was deleted at epoch 8",
     "claim an epoch above 8"},
    {&reasons::claim_below_namespace_floor, "ZF001 stale_epoch",
     "cannot claim key \"n/k\" at epoch 7 because keys in its namespace were purged up to epoch 8",
     "claim an epoch above 8"},
    {&reasons::claimed_by_other, "ZF002 other_writer",
     "cannot claim key \"n/k\" at epoch 8 because another writer (01020304) owns it at that epoch",
     "stop work on the key, and give each owner a higher epoch than the last"},
    {&reasons::stale_write, "ZF001 stale_epoch",
     "key \"n/k\" is now owned at epoch 8 (writer 01020304), but the caller used epoch 7",
     "stop work on the key; to own it again, call fence_acquire or claim an epoch above 8 with a "
     "new writer"},
    {&reasons::left_epoch, "ZF001 stale_epoch",
     "key \"n/k\" is now owned by the same writer at epoch 8, but the caller used epoch 7",
     "use epoch 8 if this process made that claim; otherwise give each process its own writer"},
    {&reasons::written_by_other, "ZF002 other_writer",
     "key \"n/k\" is owned at epoch 8 by another writer (01020304)",
     "pass the writer that owns the key, or take the key over with fence_acquire or a claim above "
     "epoch 8"},
    {&reasons::never_claimed, "ZF003 no_record",
     "key \"n/k\" has never been claimed, or was removed",
     "call fence_acquire or oplog_metadata_upsert first"},
    {&reasons::key_deleted, "ZF003 no_record", "key \"n/k\" was deleted at epoch 8",
     "call fence_acquire or claim an epoch above 8 to create the key again"},
    {&reasons::ahead_of_record, "ZF004 ahead_of_record",
     "key \"n/k\" is only at epoch 8, but the caller used epoch 7",
     "claim the epoch before using it; if you did, check whether a restore or failover lost the "
     "claim"},
    {&reasons::two_epochs, "ZF012 configuration",
     "cannot use epoch 7 for key \"n/k\" because this transaction already used epoch 8",
     "use only one epoch per key in a transaction"},
    {&reasons::impossible_epoch, "ZF019 corrupt",
     "ownership record of key \"n/k\" has the invalid epoch 8",
     "restore the ownership record from a backup"},
    {&reasons::key_ownerless, "ZF003 no_record",
     "key \"n/k\" has no owner because it was deposed, released or deleted, and its epochs up to 8 "
     "are used "
     "up",
     "call fence_acquire or claim an epoch above 8"},
    {&reasons::claim_below_used, "ZF001 stale_epoch",
     "cannot claim key \"n/k\" at epoch 7 because its epochs up to 8 are used up, although it has "
     "no owner",
     "claim an epoch above 8"},
    {&reasons::nothing_to_reset, "ZF003 no_record",
     "key \"n/k\" has never been claimed, or was removed",
     "check the namespace and key in oplog_status"},
    {&reasons::reset_not_lower, "ZF010 out_of_range",
     "cannot reset key \"n/k\" to epoch 7 because that is not below its current epoch 8",
     "pass a lower epoch, or claim the key to raise its epoch"},
    {&reasons::outdated_claim, "ZF007 lineage_changed",
     "key \"n/k\" was claimed at epoch 8 before a failover, restore or copy of the database",
     "call fence_acquire or claim an epoch above 8"},
    {&reasons::claim_in_transaction, "ZF012 configuration",
     "this function must be called outside a transaction block",
     "call it once, as a separate statement in autocommit mode, so that a stalled client cannot "
     "block other writers"},
};

const Saying append_sayings[] = {
    {&reasons::other_bytes, "ZF013 index_conflict",
     "idx 42 of key \"n/k\" already exists with a different payload",
     "read that entry to check whether it is the one you meant to store, or append after the log's "
     "last idx"},
    {&reasons::other_epoch, "ZF013 index_conflict",
     "idx 42 of key \"n/k\" already exists with the same payload but a different epoch",
     "read that entry to check whether it is the one you meant to store, or append after the log's "
     "last idx"},
    {&reasons::below_trim, "ZF013 index_conflict", "idx 42 of key \"n/k\" has been trimmed",
     "append after the log's last idx, unless this is a retry of an entry that was stored before "
     "the trim"},
    {&reasons::not_the_last, "ZF013 index_conflict",
     "log of key \"n/k\" ends at idx 42, which does not match expected_last",
     "read the entries after expected_last before you append again"},
    {&reasons::not_whole, "ZF013 index_conflict",
     "staged log does not contain exactly the entries from idx 1 to 42",
     "check the staged log, which is unchanged, with oplog_read"},
    {&reasons::no_staged_log, "ZF013 index_conflict", "staged log has no entries",
     "check the staged key with oplog_keys (an earlier publish, to another key or with another "
     "expected_last, deletes it)"},
};

const Saying argument_sayings[] = {
    {&reasons::bad_namespace, "ZF010 out_of_range", "namespace is empty",
     "pass UTF-8 text of 1 to 255 bytes without NUL"},
    {&reasons::bad_key, "ZF010 out_of_range", "key is empty",
     "pass UTF-8 text of 1 to 1024 bytes without NUL"},
    {&reasons::bad_epoch, "ZF010 out_of_range",
     "epoch must be an integer from 0 to 9223372036854775807",
     "pass an integer from 0 to 9223372036854775807, as a number or as decimal text"},
    {&reasons::bad_writer, "ZF010 out_of_range", "writer is not a valid UUID",
     "pass the writer that fence_acquire returned, or a random UUID generated once per process "
     "start, as text"},
    {&reasons::no_claimant, "ZF010 out_of_range", "epoch is NULL and writer is not a valid UUID",
     "pass the epoch and writer of your claim, or set the namespace to mode unfenced or optional "
     "to write without them"},
    {&reasons::bad_idx, "ZF010 out_of_range",
     "idx must be an integer from 0 to 9223372036854775807",
     "pass an integer from 0 to 9223372036854775807, as a number or as decimal text"},
    {&reasons::bad_payload, "ZF010 out_of_range", "payload is not binary data or text",
     "pass binary data or text, which may be empty but not NULL"},
    {&reasons::bad_expected_last, "ZF010 out_of_range",
     "expected_last must be an integer from -1 to 9223372036854775807",
     "pass the expected last idx, -1 for an empty log, or NULL to skip the check"},
    {&reasons::bad_range, "ZF010 out_of_range",
     "from_idx, to_idx and max must each be an integer from 0 to 9223372036854775807",
     "pass an integer from 0 to 9223372036854775807, or NULL for the default"},
    {&reasons::bad_max, "ZF010 out_of_range",
     "max must be an integer from 0 to 9223372036854775807",
     "pass an integer from 0 to 9223372036854775807, or NULL for the default"},
    {&reasons::repeated_claim, "ZF010 out_of_range", "duplicate key in element 42 of claims",
     "list each key only once"},
    {&reasons::bad_idxs, "ZF010 out_of_range", "element 42 of idxs is not a valid idx",
     "pass an array of integers from 0 to 9223372036854775807"},
    {&reasons::bad_frames, "ZF010 out_of_range", "payload 42 is truncated",
     "build payloads with fence_blobs, or prefix each payload with its length as 4 big-endian "
     "bytes"},
    {&reasons::repeated_idx, "ZF010 out_of_range", "duplicate idx 42 in batch",
     "list each idx only once"},
    {&reasons::different_lengths, "ZF010 out_of_range", "idxs and payloads have different lengths",
     "pass one payload for each idx"},
    {&reasons::setting_unknown, "ZF010 out_of_range", "unrecognized setting",
     "use a setting listed in docs/reference/settings.md"},
    {&reasons::epoch_missing, "ZF012 configuration",
     "epoch is NULL, but namespace \"n\" is in mode required",
     "pass the epoch of your claim, or set the namespace to mode unfenced or optional to write "
     "without one"},
    {&reasons::owner_epoch_missing, "ZF012 configuration",
     "epoch is NULL, but this function requires one in every namespace mode",
     "pass the epoch of your claim"},
    {&reasons::no_owners, "ZF012 configuration",
     "namespace \"n\" is in mode unfenced, so its keys cannot be owned",
     "set the mode to required or optional with fence_namespace_set first"},
};

const Saying key_sayings[] = {
    {&reasons::bad_array, "ZF010 out_of_range", "idxs or payloads is not a one-dimensional array",
     "pass two one-dimensional arrays of the same length"},
    {&reasons::bad_payloads, "ZF010 out_of_range", "element 42 of payloads is NULL",
     "pass binary data, which may be empty but not NULL"},
    {&reasons::bad_timeout, "ZF010 out_of_range",
     "timeout_ms must be an integer from 0 to 9223372036854775807",
     "pass the longest time to wait in milliseconds, or 0 for no wait"},
    {&reasons::bad_through, "ZF010 out_of_range",
     "through_idx must be an integer from 0 to 9223372036854775807",
     "pass the highest idx to trim, from 0 to 9223372036854775807"},
    {&reasons::bad_value_name, "ZF010 out_of_range", "value name is empty",
     "pass UTF-8 text of 1 to 255 bytes without NUL"},
    {&reasons::bad_value, "ZF010 out_of_range", "value is not binary data or text",
     "pass binary data or text, which may be empty, or call fenced_remove to remove the value"},
    {&reasons::bad_staged_namespace, "ZF010 out_of_range", "staged_namespace is empty",
     "pass UTF-8 text of 1 to 255 bytes without NUL"},
    {&reasons::bad_staged_key, "ZF010 out_of_range", "staged_key is empty",
     "pass UTF-8 text of 1 to 1024 bytes without NUL"},
    {&reasons::bad_published_last, "ZF010 out_of_range",
     "expected_last must be an integer from 0 to 9223372036854775807",
     "pass the last idx of the staged log, which must start at idx 1"},
    {&reasons::same_key, "ZF010 out_of_range", "cannot publish a key to itself",
     "stage the log under a different key, then publish it"},
    {&reasons::bad_prefix, "ZF010 out_of_range", "prefix is empty",
     "pass UTF-8 text of at most 1024 bytes without NUL"},
    {&reasons::bad_after, "ZF010 out_of_range", "argument \"after\" is empty",
     "pass the last key of the previous result, or NULL to start at the first key"},
    {&reasons::bad_mode, "ZF010 out_of_range", "unrecognized namespace mode",
     "pass 'required', 'unfenced' or 'optional'"},
    {&reasons::bad_identical_repeat, "ZF010 out_of_range", "identical_repeat is not a boolean",
     "pass true or false (1 or 0 on SQLite)"},
    {&reasons::bad_age, "ZF010 out_of_range",
     "older_than_ms must be an integer from 0 to 9223372036854775807",
     "pass the minimum time since deletion in milliseconds, or 0 to purge all deleted keys"},
    {&reasons::bad_key_column, "ZF010 out_of_range", "key column 42 is empty",
     "pass a non-NULL integer or UTF-8 text without NUL (on PostgreSQL also a uuid or boolean)"},
    {&reasons::bad_composite_key, "ZF010 out_of_range", "composite key is empty",
     "keep the key between 1 and 1024 bytes, counting the slashes between columns and the "
     "backslashes that escape characters in them"},
    {&reasons::no_key_column, "ZF010 out_of_range", "key has no columns",
     "pass one or more key columns, in order"},
    {&reasons::bad_key_array, "ZF010 out_of_range",
     "array of key columns is NULL or has more than one dimension",
     "pass a one-dimensional array, or each column as a separate argument"},
    {&reasons::epoch_unwanted, "ZF012 configuration",
     "epoch is not NULL, but namespace \"n\" is in mode unfenced",
     "pass NULL as epoch, or set the mode to optional or required with fence_namespace_set"},
    {&reasons::mode_changed, "ZF012 configuration",
     "mode of namespace \"n\" changed during this transaction",
     "retry the transaction, with an epoch in mode required or without one in mode unfenced"},
    {&reasons::no_shard_space, "ZF012 configuration", "shard space does not exist",
     "create it with shard_space_create, or check the name, which is compared byte by byte"},
};

template <typename Check>
void for_each_saying(Check check) {
  for (const Saying& saying : ownership_sayings) check(saying);
  for (const Saying& saying : append_sayings) check(saying);
  for (const Saying& saying : argument_sayings) check(saying);
  for (const Saying& saying : key_sayings) check(saying);
}

TEST(Message, is_code_and_name_then_the_text_the_hint_and_the_detail) {
  for_each_saying([](const Saying& saying) {
    const Refusal refusal = sample(*saying.reason);
    EXPECT_EQ(rendered(refusal, render_text), saying.text);
    EXPECT_EQ(rendered(refusal, render_hint), saying.hint);
    const std::string code(saying.head, 5);
    const std::string detail = "{\"code\":\"" + code + "\"," + sample_detail_rest;
    EXPECT_EQ(rendered(refusal, render_detail), detail);
    EXPECT_EQ(rendered(refusal, render_detail_members), detail.substr(1, detail.size() - 2));
    EXPECT_EQ(message(refusal), std::string(saying.head) + ": " + saying.text +
                                    "; hint: " + saying.hint + " " + detail);
  });
}

TEST(Reason, has_no_brace_no_line_break_and_only_known_placeholders) {
  for_each_saying([](const Saying& saying) {
    for (const std::string text : {saying.reason->text, saying.reason->hint}) {
      EXPECT_FALSE(text.empty());
      EXPECT_EQ(text.find_first_of("{}\n\r\t"), std::string::npos) << text;
      EXPECT_NE(text.back(), '.') << "a message ends without a full stop: " << text;
      for (size_t at = text.find('%'); at != std::string::npos; at = text.find('%', at + 1)) {
        ASSERT_LT(at + 1, text.size()) << text;
        EXPECT_NE(std::string("eswnfkN").find(text[at + 1]), std::string::npos) << text;
      }
    }
    EXPECT_EQ(std::string(saying.reason->text).find(';'), std::string::npos)
        << "the hint begins behind the first semicolon: " << saying.reason->text;
  });
}

// The subject of "%k has never been claimed".
std::string shown_key(std::string_view ns, std::string_view key) {
  Refusal refusal = sample(reasons::never_claimed);
  refusal.ns = ns;
  refusal.key = key;
  const std::string text = rendered(refusal, render_text);
  return text.substr(0, text.rfind(" has never been claimed"));
}

TEST(KeyInMessage, is_shown_as_far_as_it_is_known) {
  EXPECT_EQ(shown_key("orders", "o-17"), "key \"orders/o-17\"");
  EXPECT_EQ(shown_key("", "o-17"), "key \"o-17\"");
  EXPECT_EQ(shown_key("orders", ""), "the key");
  EXPECT_EQ(shown_key("", ""), "the key");
}

TEST(KeyInMessage, keeps_letters_of_any_script_and_is_not_read_as_a_template) {
  EXPECT_EQ(shown_key("schön", "日🔒 %k%s|~"), "key \"schön/日🔒 %k%s|~\"");
}

TEST(KeyInMessage, has_no_separator_control_character_or_broken_utf8) {
  EXPECT_EQ(shown_key("{n}", "a;b; hint: c"), "key \"?n?/a;b? hint: c\"");
  EXPECT_EQ(shown_key("n", std::string("a\0\n\x1b\x7f", 5)), "key \"n/a????\"");
  EXPECT_EQ(shown_key("n", "\xc2\x85|\xe2\x80\xa8|\xe2\x80\xae"), "key \"n/?|?|?\"");
  EXPECT_EQ(shown_key("\xff", "\xc0\xaf|\xe6\x97"), "key \"?/?\?|??\"");
}

TEST(KeyInMessage, is_cut_after_64_bytes_between_characters) {
  const std::string fits(64, 'k');
  EXPECT_EQ(shown_key(fits, fits), "key \"" + fits + "/" + fits + "\"");
  EXPECT_EQ(shown_key(fits + "n", fits + "k"), "key \"" + fits + ".../" + fits + "...\"");
  const std::string start(62, 'k');
  EXPECT_EQ(shown_key("n", start + "ö"), "key \"n/" + start + "ö\"");
  EXPECT_EQ(shown_key("n", start + "日"), "key \"n/" + start + "...\"");
}

TEST(Message, names_the_namespace_if_it_is_known) {
  Refusal refusal = sample(reasons::mode_changed);
  refusal.ns = "a{";
  EXPECT_EQ(rendered(refusal, render_text),
            "mode of namespace \"a?\" changed during this transaction");
  refusal.ns = {};
  EXPECT_EQ(rendered(refusal, render_text),
            "mode of the namespace changed during this transaction");
}

TEST(Message, has_no_brace_from_the_name_of_a_table) {
  Refusal refusal = sample(reasons::not_protected);
  refusal.fault = "t {1}";
  EXPECT_EQ(rendered(refusal, render_text), "table \"t ?1?\" is not protected");
}

TEST(Message, names_the_shard_and_its_space) {
  Refusal refusal = sample(reasons::ahead_of_shard);
  refusal.ns = refusal.key = {};
  refusal.space = "s}";
  refusal.shard = 3;
  EXPECT_EQ(rendered(refusal, render_text),
            "shard 3 of space \"s?\" is only at epoch 8, but the caller used epoch 7");
  refusal.reason = &reasons::impossible_epoch;
  EXPECT_EQ(rendered(refusal, render_text),
            "ownership record of shard 3 of space \"s?\" has the invalid epoch 8");
}

// The refusal that doomed the transaction, and what to do about that one.
TEST(DoomedMessage, is_zf009_and_carries_the_detail_of_the_first_refusal) {
  EXPECT_EQ(
      doomed(sample(reasons::stale_write)),
      std::string(
          "ZF009 transaction_refused: transaction is rollback-only after an earlier refusal (ZF001 "
          "stale_epoch): key \"n/k\" is now owned at epoch 8 (writer 01020304), but the caller "
          "used epoch 7; hint: run ROLLBACK, then stop work on the key; to own it again, call "
          "fence_acquire or claim an epoch above 8 with a new writer {\"code\":\"ZF001\",") +
          sample_detail_rest);
  for_each_saying([](const Saying& saying) {
    const Refusal first = sample(*saying.reason);
    const std::string text = doomed(first);
    EXPECT_EQ(text.rfind("ZF009 transaction_refused: ", 0), 0U) << text;
    EXPECT_NE(text.find(saying.head), std::string::npos) << text;
    EXPECT_LT(text.find("; hint: "), text.find('{')) << text;
    EXPECT_NE(text.find(saying.text), std::string::npos) << text;
    EXPECT_NE(text.find(saying.hint), std::string::npos) << text;
    EXPECT_EQ(text.substr(text.find('{')), rendered(first, render_detail));
  });
}

}  // namespace
}  // namespace fence::test
