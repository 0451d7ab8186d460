/* The functions that an append runs, side by side. A backend that has just been given a core knows
   none of its pages, and each one that it touches costs as much as several hundred instructions:
   left in the order of their files these lie on thirty (docs/performance.md).

   Only speed depends on this list, which is what callgrind shows of an append. */
SECTIONS {
  .text.append : {
    /* the call and its arguments */
    *(.text.fence_pg_append .text._Z*append_one* .text._Z*run_append* .text._Z*6Append*)
    *(.text._Z*Arguments*write_call* .text._Z*Arguments*record_name* .text._Z*Arguments?nsE*)
    *(.text._Z*Arguments?nameE* .text._Z*Arguments?numberE* .text._Z*Arguments?epochE* .text._Z*Arguments?writerE*)
    *(.text._Z*bytes_of* .text._Z*check_name* .text._Z*number_from_integer*)
    *(.text._Z*record_hash* .text._Z*SipHash128* .text._Z*squeeze*)
    /* rights, mode and lineage */
    *(.text._Z*check_may_write* .text._Z*3mayE* .text._Z*check_home_for_write* .text._Z*claim_counts*)
    *(.text._Z*is_in_force* .text._Z*stored_rule* .text._Z*14namespace_rule* .text._Z*settle_rules*)
    *(.text._Z*judge_rule* .text._Z*judge_mode* .text._Z*judge_call_mode* .text._Z*check_mode_now*)
    /* the record, and the verdict */
    *(.text._Z*OwnedWriteC* .text._Z*OwnedWrite?judge* .text._Z*OwnedWrite?trimmed* .text._Z*OwnedWrite?end*)
    *(.text._Z*CommitCheck* .text._Z*RecordReader?read* .text._Z*RecordReader?end* .text._Z*record_of_row*)
    *(.text._Z*9ownershipE* .text._Z*judge_owner* .text._Z*judge_entry* .text._Z*check_not_trimmed*)
    *(.text._Z*is_present* .text._Z*stands_in_buffer* .text._ZN5fenceeq* .text._ZN5fencene*)
    /* the entry */
    *(.text._Z*8table_of* .text._Z*EntryWriter* .text._Z*OpenIndexes* .text._Z*compare_texts* .text._Z*compare_quickly*)
    *(.text._Z*9relationsE* .text._Z*open_table* .text._Z*settings_generation* .text._Z*text_datum*)
    /* the transaction and its locks */
    *(.text._Z*is_bare_call* .text._Z*check_not_doomed* .text._Z*has_assertions* .text._Z*has_trimmed*)
    *(.text._Z*key_tag* .text._Z*try_hold_lock* .text._Z*hold_table_for* .text._Z*shuts_out_appends*)
    *(.text._Z*check_owner_now* .text._Z*check_owner_finally* .text._Z*check_at_commit* .text._Z*on_transaction_end*)
    /* a record other than that of the call before */
    *(.text._Z*recall_place* .text._Z*remember_place* .text._Z*fetch_from_place* .text._Z*5fetchE*)
    *(.text._Z*record_of* .text._Z*7name_of* .text._Z*read_16_bytes* .text._Z*RowImage*)
  }
} INSERT BEFORE .text;
