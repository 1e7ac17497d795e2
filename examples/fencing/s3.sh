# shellcheck shell=sh disable=SC2154
# Fenced writes to S3. Source this file, and set $epoch and $term first. OBJECT is the object's URL.
# docs/fencing.md#object-storage says in which order a new leader calls the functions.
#
# This is tested against MinIO. The conditional header is x-goog-if-generation-match on Google Cloud Storage, and
# If-Match on Azure.

s3() {
  curl -sS --max-time 10 --aws-sigv4 "aws:amz:${AWS_REGION:-us-east-1}:s3" --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"
}

# s3_read OBJECT downloads the object to s3.old, and sets $condition for the next write. It fails if the object has a higher term.
s3_read() {
  case $(s3 -D s3.head -o s3.old -w '%{http_code}' "$1") in
    404) condition='If-None-Match: *'; : >s3.old ;;
    200)
      condition="If-Match: $(tr -d '\r' <s3.head | sed -n 's/^[Ee][Tt][Aa][Gg]: //p')"
      IFS=/ read -r its_epoch its_term <s3.old
      [ "$its_epoch" -lt "$epoch" ] || { [ "$its_epoch" -eq "$epoch" ] && [ "$its_term" -le "$term" ]; } || return 1
      ;;
    *) return 1 ;;
  esac
}

# s3_write OBJECT FILE uploads the term and FILE. It fails if the object has changed since this script last read or wrote it.
s3_write() {
  { printf '%s/%s\n' "$epoch" "$term"; cat "$2"; } >s3.new
  [ "$(s3 -D s3.head -o s3.answer -w '%{http_code}' -H "$condition" -T s3.new "$1")" = 200 ] || return 1
  condition="If-Match: $(tr -d '\r' <s3.head | sed -n 's/^[Ee][Tt][Aa][Gg]: //p')"
}
