runner: words
sequential: false

steps:
  one: {file: count.sh, inputs: [texts/one.txt]}
  two: {file: count.sh, inputs: [texts/two.txt]}
  three: {file: count.sh, inputs: [texts/three.txt]}
  merge:
    input_from: [one, two, three]
    artifacts: [counts.txt]
    command: |
      awk '{ total[$2] += $1 } END { for (word in total) print total[word], word }' */stdout | sort -rn > counts.txt
